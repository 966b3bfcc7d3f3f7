import type { MetricSpec, MetricTarget } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { recommendFromReading } from "./custom-metrics.ts";
import type { MeasuredPod } from "./metrics.ts";
import { MetricsClient } from "./metrics-client.ts";

const metric = { name: "load", selector: { matchLabels: { queue: "a" } } };
const AVERAGE = { type: "AverageValue", averageValue: "10" };
const VALUE = { type: "Value", value: "10" };
const PODS: MetricSpec = { type: "Pods", pods: { metric, target: AVERAGE } };
const external = (target: MetricTarget): MetricSpec => ({ type: "External", external: { metric, target } });
const object = (apiVersion: string, kind: string): MetricSpec => ({
  type: "Object",
  object: { metric, target: VALUE, describedObject: { apiVersion, kind, name: "other" } },
});

describe("a workload of four pods, of which three are ready,", () => {
  const pods = ["True", "True", "True", "False"].map((status, i): MeasuredPod => ({
    usage: undefined,
    pod: {
      metadata: { name: `p${i}` },
      spec: { containers: [] },
      status: { phase: "Running", conditions: [{ type: "Ready", status }] },
    },
  }));

  it.each<[string, MetricSpec, number[], object]>([
    [
      "averages its pods",
      PODS,
      [10, 30, 20, 20],
      { replicas: 8, status: { pods: { current: { averageValue: "20" } } } },
    ],
    ["ignores other pods", PODS, [10, 10, 10, 10, 999], { replicas: 4 }],
    ["assumes the target for missing pods on scale-down", PODS, [1, 1], { replicas: 3 }],
    ["assumes zero for missing pods on scale-up", PODS, [15, 15], { replicas: 4 }],
    ["adds up external series", external(AVERAGE), [30, 31], { replicas: 7 }],
    ["tolerates a small deviation", external(AVERAGE), [43], { replicas: 4 }],
    ["scales its ready pods by a value", object("v1", "Service"), [20], { replicas: 6, name: "Service metric load" }],
    ["does not take an empty list for zero", external(VALUE), [], { failure: "FailedGetExternalMetric" }],
  ])("%s", (_, spec, values, expected) => {
    const samples = values.map((value, i) => ({ name: `p${i}`, milli: value * 1000 }));
    const workload = { specReplicas: 4, statusReplicas: 4, pods };
    expect(recommendFromReading(spec, { samples }, workload, { up: 0.1, down: 0.1 }, 0)).toMatchObject(expected);
  });
});

describe("the metrics client", () => {
  async function read(spec: MetricSpec, versions: string[], value = "1500m") {
    let requested = "";
    const raw = async (_method: string, path: string) => {
      requested = path;
      const body = path.includes("/namespaces/")
        ? { items: [{ value }] }
        : { versions: versions.map((version) => ({ version })) };
      return { status: versions.length === 0 ? 404 : 200, headers: {}, body: Buffer.from(JSON.stringify(body)) };
    };
    const client = new MetricsClient({ raw }, { resourceForKind: () => undefined }, new ManualClock(0));
    const reading = (await client.read([spec], "ns", "app=web")).get(spec);
    return { ...reading, path: decodeURIComponent(requested) };
  }
  const CUSTOM = "/apis/custom.metrics.k8s.io/v1beta2/namespaces/ns";

  it.each([
    [`${CUSTOM}/pods/*/load?labelSelector=app=web&metricLabelSelector=queue=a`, PODS],
    [`${CUSTOM}/deployments.apps/other/load?metricLabelSelector=queue=a`, object("apps/v1", "Deployment")],
    [`${CUSTOM}/metrics/load?metricLabelSelector=queue=a`, object("v1", "Namespace")],
    ["/apis/external.metrics.k8s.io/v1beta1/namespaces/ns/load?labelSelector=queue=a", external(VALUE)],
  ])("requests %s", async (path, spec) => {
    expect(await read(spec, ["v1beta1", "v1beta2"])).toEqual({ path, samples: [{ name: "", milli: 1500 }] });
  });

  it("reports a missing adapter and malformed values", async () => {
    expect(await read(PODS, [])).toMatchObject({ error: expect.stringContaining("install a metrics adapter") });
    expect(await read(PODS, ["v1beta1"], "NaN")).toMatchObject({ error: expect.stringContaining("quantit") });
  });
});
