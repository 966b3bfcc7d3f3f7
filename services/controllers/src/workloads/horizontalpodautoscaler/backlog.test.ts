import type { MetricSpec } from "@trireme/api";
import type { Backlog } from "@trireme/bus";
import { expect, it } from "vitest";
import { isBacklog, readBacklog } from "./backlog.ts";
import type { MeasuredPod } from "./metrics.ts";

const FAILED = { error: "exited with code 1" };

function read(...results: (Backlog | undefined)[]) {
  return readBacklog(
    results.map((backlog, i) => ({ pod: { metadata: { name: `w${i}` } }, usage: { backlog } }) as MeasuredPod),
  );
}

it.each([
  ["an empty queue", [{ jobs: 0 }], 0],
  ["one queue once", [{ jobs: 400 }, { jobs: 400 }], 400],
  ["no count that is far too high", [{ jobs: 90 }, { jobs: 1e9 }, { jobs: 100 }], 100],
  ["no count that is far too low", [{ jobs: 400 }, { jobs: 0 }], 400],
  ["the pods whose command works", [FAILED, undefined, { jobs: 7 }, FAILED], 7],
])("counts %s", (_, results, jobs) => {
  expect(read(...results)).toEqual({ samples: [{ name: "", milli: 1000 * jobs }] });
});

it("does not take a missing count for an empty queue", () => {
  expect(read(undefined)).toEqual({ error: expect.stringContaining("no running pod has reported") });
  expect(read(undefined, FAILED)).toEqual({
    error: "the backlog command of pod w1 exited with code 1; try it with `tri exec`",
  });
});

it("leaves the backlog of another object to an adapter", () => {
  const target = { kind: "Deployment", name: "worker" };
  const of = (describedObject: object) => ({ object: { describedObject, metric: { name: "backlog" } } }) as MetricSpec;
  expect(isBacklog(of(target), target)).toBe(true);
  expect(isBacklog(of({ kind: "Queue", name: "worker" }), target)).toBe(false);
});
