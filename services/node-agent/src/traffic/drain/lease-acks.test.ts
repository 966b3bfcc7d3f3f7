import { expect, it } from "vitest";
import { parseAcks } from "./lease-acks.ts";

it("parses acknowledgements and ignores invalid ones", () => {
  expect(parseAcks('{"default/web-1":7,"default/web-2":"8","x":1.5}')).toEqual({ "default/web-1": 7 });
  for (const bad of ["", "7", "null", "[", '"a"']) expect(parseAcks(bad)).toEqual({});
});
