import { expect, it } from "vitest";
import type { MeasuredContainer } from "./measured.ts";
import { renderSummary } from "./summary.ts";

it("sums the usage of a pod's containers", () => {
  const measured = (pod: string, name: string, cpuSeconds: number): MeasuredContainer =>
    ({
      pod: { name: pod, namespace: "default", uid: `uid-${pod}` },
      container: { name, startedAt: 0 },
      stats: { cpuSeconds, memory: { workingSet: 1000 } },
    }) as MeasuredContainer;
  const containers = [measured("a", "x", 1.5), measured("b", "z", 7), measured("a", "y", 2)];
  const summary: unknown = JSON.parse(renderSummary("n1", containers, { cpuSeconds: 9, workingSetBytes: 5 }, 1000));
  const time = "1970-01-01T00:00:01.000Z";
  const usage = (seconds: number, workingSetBytes: number) => ({
    cpu: { time, usageCoreNanoSeconds: seconds * 1e9 },
    memory: { time, workingSetBytes },
  });
  const container = (name: string, seconds: number) => ({
    name,
    startTime: "1970-01-01T00:00:00.000Z",
    ...usage(seconds, 1000),
  });
  expect(summary).toEqual({
    node: { nodeName: "n1", ...usage(9, 5) },
    pods: [
      {
        podRef: { name: "a", namespace: "default", uid: "uid-a" },
        ...usage(3.5, 2000),
        containers: [container("x", 1.5), container("y", 2)],
      },
      { podRef: { name: "b", namespace: "default", uid: "uid-b" }, ...usage(7, 1000), containers: [container("z", 7)] },
    ],
  });
});
