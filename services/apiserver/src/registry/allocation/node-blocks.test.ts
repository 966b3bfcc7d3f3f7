import type { Node } from "@trireme/api";
import { expect, it } from "vitest";
import { rangeKey } from "../../storage/keys.ts";
import { type AllocationRanges, allocateNode } from "./allocation.ts";
import { parseBlock } from "./ipv4.ts";
import { nodeBlocks } from "./node-blocks.ts";

const blocksOf = (range: string): string[] => [...nodeBlocks(parseBlock(range))].map(({ value }) => value);

function allocate(range: string, taken: readonly string[]): string | undefined {
  const claimed = new Set(taken.map((value) => rangeKey("podcidrs", value).split("/").at(-1)));
  const ranges = { pods: parseBlock(range), claims: () => claimed } as unknown as AllocationRanges;
  return allocateNode({ metadata: { name: "n" } } as Node, undefined, ranges, new Map()).next?.spec?.podCIDR;
}

it("the default range has room for 1,792 nodes, and starts with the blocks of 10.244.0.0/16", () => {
  const blocks = blocksOf("10.244.0.0/14");
  expect(new Set(blocks).size).toBe(1792);
  expect(blocks.slice(0, 258)).toEqual([...blocksOf("10.244.0.0/16"), "10.245.0.0/25", "10.245.0.128/25"]);
  expect(allocate("10.244.0.0/14", blocks.slice(0, -1))).toBe("10.247.255.128/25");
  expect(() => allocate("10.244.0.0/14", blocks)).toThrow("the pod range 10.244.0.0/14 is full");
});

it("other ranges consist of /24s", () => {
  expect(blocksOf("10.40.0.0/14").filter((block) => block.endsWith("/24"))).toHaveLength(1024);
  expect(blocksOf("10.40.0.0/24")).toEqual(["10.40.0.0/24"]);
});

it("skips the halves of a /24 that an older release has allocated", () => {
  expect(allocate("10.244.0.0/14", [...blocksOf("10.244.0.0/16"), "10.245.0.0/24"])).toBe("10.245.1.0/25");
});
