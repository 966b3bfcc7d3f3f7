import type { EndpointSlice, Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { formatWaterfall, toOtlp } from "./format.ts";
import { PodStages, type Span } from "./spans.ts";

const created = { metadata: { name: "web-1", uid: "1" }, spec: { containers: [] } } as Pod;
const bound = { ...created, spec: { containers: [], nodeName: "node1" } } as Pod;
const running = { containerStatuses: [{ name: "app", state: { running: {} } }] };
const started = { ...bound, status: running } as Pod;
const ready = { ...bound, status: { ...running, conditions: [{ type: "Ready", status: "True" }] } } as Pod;
const slice = { endpoints: [{ targetRef: { uid: "1" }, conditions: { ready: true } }] } as unknown as EndpointSlice;

function trace(sliceMs: number): Span {
  const stages = new PodStages();
  for (const [index, pod] of [created, bound, started, ready, ready].entries())
    stages.observePod(pod, 1100 + index * 100);
  stages.observeSlice(slice, sliceMs);
  return { name: "deployment.apps/web", startMs: 1000, endMs: 1500, children: stages.spans(1000) };
}

it("shows each stage from the end of the one before it", () => {
  expect(formatWaterfall(trace(1500)).split("\n")).toEqual([
    "SPAN                  START    DURATION",
    `deployment.apps/web   0 ms     500 ms     ${"█".repeat(39)}`,
    `  web-1 on node1      0 ms     500 ms     ${"█".repeat(39)}`,
    "    controllers       0 ms     100 ms     ████████",
    "    binding           100 ms   100 ms             ████████",
    "    start             200 ms   100 ms                     ███████",
    "    probes            300 ms   100 ms                            ████████",
    "    endpoints         400 ms   100 ms                                    ████████",
    "",
  ]);
});

it("has no negative duration if an endpoint is delivered before its pod's readiness", () => {
  expect(trace(1350).children[0]!.children.at(-1)).toMatchObject({ name: "endpoints", startMs: 1400, endMs: 1400 });
});

it("exports spans with their parents, in nanoseconds", () => {
  const { resourceSpans } = toOtlp(trace(1500), "a".repeat(32)) as {
    resourceSpans: { scopeSpans: { spans: object[] }[] }[];
  };
  expect(resourceSpans[0]!.scopeSpans[0]!.spans[3]).toMatchObject({
    name: "binding",
    spanId: "0000000000000004",
    parentSpanId: "0000000000000002",
    startTimeUnixNano: "1100000000",
  });
});
