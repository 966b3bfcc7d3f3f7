import type { Deployment, HorizontalPodAutoscaler } from "@trireme/api";
import { BACKLOG_COMMAND, SINGLETON } from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { type ConvertOptions, convert } from "../../index.ts";

function converted(keys: string, more = "", target: ConvertOptions["target"] = "trireme") {
  const worker = `{image: app, x-trireme: {autoscale: {max: 5, ${keys}}}, ${more}}`;
  const result = convert(projectOf(`services: {worker: ${worker}}`), { target });
  const find = (kind: string) => result.objects.find((one) => one.kind === kind);
  const { template } = (find("Deployment") as Deployment).spec;
  return { ...result, template, metrics: (find("HorizontalPodAutoscaler") as HorizontalPodAutoscaler).spec.metrics };
}

const KEYS = "backlog: count, per_replica: 20";

it("scales by the backlog alone, and reserves no CPU for it", () => {
  const { metrics, template } = converted(KEYS);
  const object = {
    describedObject: { apiVersion: "apps/v1", kind: "Deployment", name: "worker" },
    metric: { name: "backlog" },
    target: { type: "AverageValue", averageValue: "20" },
  };
  expect(metrics).toEqual([{ type: "Object", object }]);
  expect(template.spec!.containers[0]!.resources).toBeUndefined();
  expect(template.metadata!.annotations).not.toHaveProperty([SINGLETON]);
});

it.each([
  ["ls /jobs | wc -l", ["/bin/sh", "-c", "ls /jobs | wc -l"]],
  ["[redis-cli, llen, jobs]", ["redis-cli", "llen", "jobs"]],
  ["[CMD, redis-cli, llen, jobs]", ["redis-cli", "llen", "jobs"]],
  ["[CMD-SHELL, ls | wc -l]", ["/bin/sh", "-c", "ls | wc -l"]],
])("runs the command %s", (command, words) => {
  const { template } = converted(`per_replica: 1, backlog: ${command}`);
  expect(JSON.parse(template.metadata!.annotations![BACKLOG_COMMAND]!)).toEqual(words);
});

it.each([
  ["backlog: count", "needs the key per_replica"],
  ["per_replica: 20", "needs the key backlog"],
  ["backlog: count, per_replica: 0", "per_replica"],
  ["backlog: [CMD], per_replica: 20", "the command is empty"],
])("rejects %s", (keys, message) => expect(() => converted(keys)).toThrow(message));

it("warns until the file says how long a job may take", () => {
  expect(converted(KEYS).warnings).toContainEqual(expect.stringContaining("worker has 10 s to finish its job"));
  const { template, warnings } = converted(KEYS, "stop_grace_period: 5m");
  expect(Number(template.spec!.terminationGracePeriodSeconds)).toBe(300);
  expect(warnings.join()).not.toContain("stop_grace_period");
});

it("notes that other clusters need an adapter", () => {
  const adapter = "need a metrics adapter for backlog";
  expect(JSON.stringify(converted(KEYS, "", "kubernetes"))).toContain(adapter);
  expect(JSON.stringify(converted(KEYS))).not.toContain(adapter);
});
