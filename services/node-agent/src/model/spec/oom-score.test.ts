import { describe, expect, it } from "vitest";
import { oomScoreOf } from "./oom-score.ts";

describe("oomScoreOf", () => {
  it.each<[string, object, object, number]>([
    ["no requests", {}, {}, 1000],
    ["limits only", { limits: { cpu: "1", memory: "100" } }, {}, 0],
    ["a tenth of the memory", { requests: { memory: "100" } }, {}, 900],
    ["a request of CPU only", { requests: { cpu: "1" } }, {}, 999],
    ["all the memory", { requests: { memory: "1000" } }, {}, 3],
    ["a critical priority", {}, { priority: 2_000_001_000 }, 0],
  ])("with %s", (_, resources, spec, expected) => {
    const container = { name: "c", image: "i", resources };
    const pod = { metadata: { name: "p" }, spec: { containers: [container], ...spec } };
    expect(oomScoreOf(pod, container, 1000)).toBe(expected);
  });
});
