import type { Node } from "@trireme/api";
import { expect, it } from "vitest";
import { rangeKey } from "../../storage/keys.ts";
import { type AllocationRanges, allocateNode } from "./allocation.ts";
import { parseBlock } from "./ipv4.ts";

function allocate(range: string, taken: readonly string[]): string | undefined {
  const claimed = new Set(taken.map((value) => rangeKey("podcidrs", value).split("/").at(-1)));
  const ranges = { pods: parseBlock(range), claims: () => claimed } as unknown as AllocationRanges;
  return allocateNode({ metadata: { name: "n" } } as Node, undefined, ranges, new Map()).next?.spec?.podCIDR;
}

it("the default range has room for 1,024 nodes", () => {
  const blocks = Array.from({ length: 1024 }, (_, at) => `10.${244 + (at >> 8)}.${at % 256}.0/24`);
  expect(allocate("10.244.0.0/14", blocks.slice(0, -1))).toBe("10.247.255.0/24");
  expect(() => allocate("10.244.0.0/14", blocks)).toThrow("the pod range 10.244.0.0/14 is full");
});
