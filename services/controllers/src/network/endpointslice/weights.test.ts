import type { EndpointSlice } from "@trireme/api";
import { endpointWeights } from "@trireme/contracts";
import { expect, it } from "vitest";
import { decideWeights } from "./weights.ts";

const sliceOf = (...addresses: string[]): EndpointSlice => ({
  metadata: { name: "web-1", namespace: "default" },
  addressType: "IPv4",
  endpoints: addresses.map((address) => ({ addresses: [address] })),
});

it("busy pods get fewer connections, until all are about equally busy, and recover when idle", () => {
  // The second node is four times slower.
  const cost = new Map([
    ["a", 1],
    ["b", 4],
  ]);
  let slices = [sliceOf("a"), sliceOf("b")];
  const shareOf = (address: string): number => {
    const weights = slices.map((slice, index) => endpointWeights(slice).get(["a", "b"][index]!) ?? 100);
    return weights[address === "a" ? 0 : 1]! / (weights[0]! + weights[1]!);
  };
  const usageOf = (address: string): number => 1000 * shareOf(address) * cost.get(address)!;
  const update = (usage: (address: string) => number): void => {
    const updates = decideWeights(slices, ({ addresses }) => usage(addresses[0]!));
    slices = slices.map(
      (slice, index) => updates.find(({ endpoints }) => endpoints === slice.endpoints) ?? slices[index]!,
    );
  };
  for (let round = 0; round < 10; round++) update(usageOf);
  expect(decideWeights(slices, ({ addresses }) => usageOf(addresses[0]!))).toEqual([]);
  // Without weights, the ratio would be 4.
  expect(usageOf("b") / usageOf("a")).toBeLessThan(2);
  expect(shareOf("b")).toBeLessThan(0.4);
  for (let round = 0; round < 10; round++) update(() => 0);
  expect(shareOf("b")).toBeGreaterThan(0.4);
});

it("idle and unknown pods keep equal weights", () => {
  const usage = new Map([
    ["a", 0],
    ["b", 3],
  ]);
  expect(decideWeights([sliceOf("a", "b", "c")], ({ addresses }) => usage.get(addresses[0]!))).toEqual([]);
  expect(decideWeights([sliceOf()], () => undefined)).toEqual([]);
});
