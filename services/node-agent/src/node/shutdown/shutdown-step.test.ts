import type { Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { shutdownStep } from "./shutdown-step.ts";

const pod = (name: string, priority?: number, terminationGracePeriodSeconds?: number): Pod => ({
  metadata: { name },
  spec: {
    containers: [],
    ...(priority === undefined ? {} : { priority }),
    ...(terminationGracePeriodSeconds === undefined ? {} : { terminationGracePeriodSeconds }),
  },
});

describe("shutdownStep", () => {
  it.each<[string, Pod[], number, Record<string, number>]>([
    ["no pods", [], 100, {}],
    ["the lowest priority first", [pod("a", 5), pod("b"), pod("c", 0, 3)], 100, { b: 30, c: 3 }],
    ["a negative priority first", [pod("a"), pod("b", -1)], 100, { b: 30 }],
    ["less than the grace period left", [pod("a")], 20, { a: 20 }],
    ["time for higher priorities", [pod("a"), pod("b", 5), pod("c", 6)], 45, { a: 25 }],
    ["no time left", [pod("a"), pod("b", 5)], -3, { a: 1 }],
    ["no grace period", [pod("a", 0, 0)], 100, { a: 0 }],
  ])("with %s", (_, running, remaining, expected) => {
    const step = shutdownStep(running, remaining);
    expect(Object.fromEntries(step.map((one) => [one.pod.metadata.name, one.graceSeconds]))).toEqual(expected);
  });
});
