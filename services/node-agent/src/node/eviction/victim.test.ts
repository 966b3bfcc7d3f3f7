import type { Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { type PodUse, evictionMessage, victimOf } from "./victim.ts";

const MI = 1024 ** 2;
const memory = { signal: "memory.available", available: 52 * MI, threshold: 100 * MI } as const;

/** A pod with one container. Amounts are in MiB. */
function use(name: string, used: number, requested = 0, priority = 0): PodUse {
  const resources = requested === 0 ? {} : { requests: { memory: `${requested}Mi` } };
  const pod: Pod = { metadata: { name }, spec: { priority, containers: [{ name: "c", image: "i", resources }] } };
  return { pod, used: used * MI, containers: new Map([["c", used * MI]]) };
}

describe("victimOf", () => {
  it.each<[string, PodUse[], string | undefined]>([
    ["nothing without pods", [], undefined],
    ["a pod over its request before a larger one within it", [use("a", 900, 1000), use("b", 10, 5)], "b"],
    ["a low priority before a large excess", [use("a", 900, 0, 10), use("b", 10, 0, 5)], "b"],
    ["the largest excess of equal priorities", [use("a", 900, 800), use("b", 200, 50)], "b"],
    ["a pod within its request if all are", [use("a", 10, 100), use("b", 90, 100)], "b"],
    ["never a critical pod", [use("a", 900, 0, 2_000_000_000)], undefined],
  ])("chooses %s", (_, uses, name) => {
    expect(victimOf(memory, uses)?.pod.metadata.name).toBe(name);
    expect(victimOf(memory, uses.toReversed())?.pod.metadata.name).toBe(name);
  });
});

describe("victimOf, with a disk whose threshold is 5000Mi", () => {
  it.each<[string, number, PodUse[], string | undefined]>([
    ["no small pod, even if the disk is full", 0, [use("a", 1), use("b", 40)], undefined],
    ["no pod that would change little", 3000, [use("a", 200)], undefined],
    ["a pod that ends the shortage, not a small one of lower priority", 4900, [use("a", 200, 0, 9), use("b", 1)], "a"],
    ["the largest of pods that end it together", 4700, [use("a", 200), use("b", 150)], "a"],
    ["a pod that doubles the room", 100, [use("a", 200)], "a"],
    ["a pod with too many files to measure", 3000, [use("a", 200), { ...use("b", 0), isIncomplete: true }], "b"],
  ])("chooses %s", (_, available, uses, name) => {
    const shortage = { signal: "nodefs.available", available: available * MI, threshold: 5000 * MI } as const;
    expect(victimOf(shortage, uses)?.pod.metadata.name).toBe(name);
  });
});

describe("evictionMessage", () => {
  it("names the resource and the containers that exceed their requests", () => {
    const low = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 52Mi. ";
    expect(evictionMessage(memory, use("a", 20, 10))).toBe(
      `${low}Container c was using 20Mi, request is 10Mi, has larger consumption of memory. `,
    );
    expect(evictionMessage(memory, use("a", 10, 10))).toBe(low);
  });
});
