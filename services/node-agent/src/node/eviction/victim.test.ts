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

describe("evictionMessage", () => {
  it("names the resource and the containers that exceed their requests", () => {
    const low = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 52Mi. ";
    expect(evictionMessage(memory, use("a", 20, 10))).toBe(
      `${low}Container c was using 20Mi, request is 10Mi, has larger consumption of memory. `,
    );
    expect(evictionMessage(memory, use("a", 10, 10))).toBe(low);
  });
});
