import { CRONJOBS, DEPLOYMENTS, type Event, JOB_DEFINITION } from "@trireme/api";
import { expect, it } from "vitest";
import { eventRows, inFileTerms } from "./events.ts";
import type { ResourceType, Target } from "./resolve.ts";

function workload(resource: ResourceType, name: string, annotations = {}): Target {
  const spec = { template: {}, jobTemplate: { spec: { template: {} } } };
  const object = { kind: resource.kind, metadata: { name, namespace: "blog", annotations }, spec };
  return { resource, object };
}

const MARKER = { [JOB_DEFINITION]: "1" };
const WORKLOADS = [
  workload(DEPLOYMENTS, "web", MARKER),
  workload(CRONJOBS, "report", MARKER),
  workload(DEPLOYMENTS, "own"),
];

it.each([
  ["blog ReplicaSet web-6d5f7c9b8 FailedCreate", "no quota", ["web: no quota"]],
  ["blog Job report-now-x2x7q Completed", "done", ["report: The run has completed"]],
  ["blog Job report-29000000 BackoffLimitExceeded", "Job has reached the limit", ["report: The run has failed"]],
  ["blog StatefulSet removed NewPrimary", "done", ["removed: done"]],
  ["blog Pod web-6d5f7c9b8-x2x7q Unhealthy", "Startup probe failed: 1", ["pod web-6d5f7c9b8-x2x7q: Check failed: 1"]],
  ["blog Pod db-0 FailedScheduling", "no room. preemption: no victims", ["pod db-0: no room."]],
  ["blog PersistentVolumeClaim data Restored", "done", ["volume data: done"]],
  ["blog Ingress web CertificateIssued", "done", ["hosts of web: done"]],
  ["blog HealthReport blog Resolved", "done", ["project blog: done"]],
  ["blog Deployment web ScalingReplicaSet", "scaled", []],
  ["blog Deployment own ScalingReplicaSet", "scaled", ["Deployment/own: scaled"]],
  ["other Deployment web ScalingReplicaSet", "scaled", ["Deployment/web: scaled"]],
])("shows the event %s", (words, message, expected) => {
  const [namespace, kind, name, reason] = words.split(" ");
  const event = { metadata: { name: "a" }, involvedObject: { namespace, kind, name }, reason, message } as Event;
  const [, ...rows] = eventRows(inFileTerms([event], WORKLOADS), 0);
  expect(rows.map((row) => row.slice(-2).join(": "))).toEqual(expected);
});
