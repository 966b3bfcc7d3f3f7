import { expect, it } from "vitest";
import { replacementOf } from "./address.ts";

it("takes only an address of the same subnet as the replacement of a lost one", () => {
  const interfaces = ["fe80::1/64", "172.17.0.1/16", "192.0.2.20/24"].map((cidr) => ({
    cidr,
    address: cidr.split("/")[0]!,
  }));
  expect(replacementOf("192.0.2.10", interfaces)).toBe("192.0.2.20");
  expect(replacementOf("100.64.0.10", interfaces)).toBeUndefined();
});
