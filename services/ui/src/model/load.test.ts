import { MAX_SERIES, type UsageHistory } from "@trireme/history";
import { describe, expect, it } from "vitest";
import { formatMs, formatRate, formatShare } from "./format.ts";
import { DEPLOYMENTS } from "./kinds.ts";
import { type LoadFacts, chartable, describeReplicas, presentOf, scalingReasonOf, withLoad } from "./load.ts";
import type { Workload } from "./projects.ts";
import { type Values, aligned, linesOf, replicasOf, totalUsageOf } from "./series.ts";

const GRID = { start: 0, stepMs: 10 };

function usage(...pods: Values[]): UsageHistory {
  const series = pods.map((values, n) => ({ name: `web-${n}`, cpuMillicores: values, memoryBytes: values }));
  return { ...GRID, series, problems: [] };
}

describe("series", () => {
  it("share the longest step from the first value on, and keep their spikes", () => {
    const coarse = { start: 0, stepMs: 20, values: [null, 1, 2, 3] };
    const fine = { start: 50, stepMs: 10, values: [5, 9, 6] };
    expect(aligned([coarse, fine])).toEqual({
      times: [20, 40, 60],
      columns: [
        [1, 2, 3],
        [null, 5, 9],
      ],
    });
    expect([aligned([]).times, aligned([{ ...GRID, values: [null, 1] }]).times]).toEqual([[], []]);
  });

  it("have no line without values, and the lowest of many share one", () => {
    const high = ["c", "d", "e", "f", "g"].map((name) => ({ ...GRID, name, values: [null, 10] }));
    const low = [
      { ...GRID, name: "a", values: [9, null] },
      { ...GRID, name: "b", values: [1, 2] },
    ];
    const lines = linesOf([...low, ...high, { ...GRID, name: "migrate", values: [null, null] }]);
    expect(lines).toEqual([...high, { ...GRID, name: "highest of 2 others", values: [9, 2] }]);
  });
});

describe("replicas", () => {
  it("do not double in the step of a release", () => {
    const history = usage([4, 4, null, null], [null, 4, 4, 4], [null, null, 2, 2]);
    expect(replicasOf(history).values).toEqual([1, 1, 2, 2]);
    expect(totalUsageOf(history, "memoryBytes").values).toEqual([4, 4, 6, 6]);
  });

  it("include those that have started in the newest step", () => {
    expect(replicasOf(usage([4, 4], [null, 4], [null, 4])).values).toEqual([1, 3]);
  });

  it("are unknown while pods that a full response has left out may have run", () => {
    const lasting = Array.from({ length: MAX_SERIES - 1 }, () => [1, 1, 1]);
    expect(replicasOf(usage(...lasting, [1, 1, null])).values).toEqual([null, null, MAX_SERIES - 1]);
  });
});

describe("the load on a workload", () => {
  function loaded(name: string, series: object[], autoscaler?: object, counts = { ready: 4, wanted: 4 }) {
    const template = { metadata: { labels: { app: name } } };
    const workload = { kind: DEPLOYMENTS, object: { metadata: { name } }, template, ...counts };
    const spec = { scaleTargetRef: { kind: "Deployment", name }, minReplicas: 2, maxReplicas: 12 };
    const facts = {
      history: { ...GRID, series },
      services: [name, `${name}-public`].map((one) => ({ metadata: { name: one }, spec: { selector: { app: name } } })),
      autoscalers: autoscaler ? [{ spec, status: autoscaler }] : [],
    };
    return withLoad(workload as unknown as Workload, facts as unknown as LoadFacts);
  }
  const OLD = { name: "web", requestsPerSecond: [1, 10, 30], errorsPerSecond: [0, 0, 10] };
  const NEW = { ...OLD, arrivalsPerSecond: [null, 60, 80], p95Ms: [9000, 100, 300] };

  it("has the newest arrivals, and the share of the finished requests that failed", () => {
    const { requests } = loaded("web", [NEW, { ...NEW, name: "other" }]);
    expect([requests?.arrivals.values, requests?.answers.values]).toEqual([
      [1, 60, 80],
      [1, 10, 20],
    ]);
    expect(presentOf(requests!)).toEqual({ arrivals: 80, failed: 0.25, p95Ms: 300 });
  });

  it("adds up its Services, also those without the newer figures", () => {
    expect(presentOf(loaded("web", [OLD]).requests!)).toEqual({ arrivals: 30, failed: 0.25, p95Ms: null });
    expect(presentOf(loaded("web", [NEW, { ...OLD, name: "web-public" }]).requests!).arrivals).toBe(110);
  });

  it("ranks it for the chart", () => {
    const series = [{ ...OLD, name: "docs" }, { ...OLD, name: "api" }, NEW];
    const all = ["db", "worker", "docs", "web", "api"].map((name) =>
      loaded(name, series, ["worker", "api"].includes(name) ? {} : undefined),
    );
    expect(chartable(all).map(({ object }) => object.metadata.name)).toEqual(["api", "web", "docs", "worker"]);
  });

  const limited = { type: "ScalingLimited", status: "True", reason: "TooManyReplicas" };
  const waits = { type: "AbleToScale", status: "True", reason: "ScaleDownStabilized" };
  it.each([
    [undefined, 4, "4 replicas", undefined],
    [undefined, 5, "4 of 5 replicas ready", undefined],
    [[{ ...limited, status: "False", reason: "DesiredWithinRange" }], 4, "4 of 2 to 12 replicas", undefined],
    [[limited], 12, "4 of 2 to 12 replicas", "Waits for 8 more"],
    [[limited], 4, "4 of 2 to 12 replicas", "Needs more than its maximum"],
    [[waits], 4, "4 of 2 to 12 replicas", "Waits before it shrinks"],
    [[limited, { type: "ScalingActive", status: "False" }], 4, "4 of 2 to 12 replicas", "Cannot scale"],
  ])("words the conditions %j with %d wanted replicas", (conditions, wanted, replicas, reason) => {
    const workload = loaded("web", [], conditions && { conditions }, { ready: 4, wanted });
    expect([describeReplicas(workload), scalingReasonOf(workload)]).toEqual([replicas, reason]);
  });

  it("has short figures, and never rounds failures to none", () => {
    const texts = [formatRate(6.54), formatRate(1234), formatMs(9540), formatShare(0.0004), formatShare(1)];
    expect(texts).toEqual(["6.5/s", "1,230/s", "9.5 s", "0.04%", "100%"]);
  });
});
