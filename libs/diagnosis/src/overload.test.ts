import { DEPLOYMENTS, type KubeObject, PODS } from "@trireme/api";
import { expect, it } from "vitest";
import { diagnose } from "./diagnose.ts";
import type { Facts } from "./facts.ts";

const factsWith = (lists: object): Facts => ({ now: 0, ...lists });
const deployment = (name: string) =>
  ({ metadata: { name }, spec: {}, status: { replicas: 1, readyReplicas: 1, updatedReplicas: 1 } }) as KubeObject;

it.each([
  { applications: [{ symptom: "overload/web", reason: "70 arrive", fix: "add a machine" }] },
  { alerts: [{ id: "overload/web", reason: "70 arrive", fix: "add a machine" }] },
])("reports the overload of a service whose pods are ready, from %j", (report) => {
  const facts = factsWith({ reports: [report] });
  expect(diagnose(facts, DEPLOYMENTS, deployment("web"))).toMatchObject({
    healthy: false,
    message: "is overloaded",
    details: ["70 arrive", "fix: add a machine"],
  });
  expect(diagnose(facts, DEPLOYMENTS, deployment("api")).healthy).toBe(true);
});

it("shows why an autoscaler has no metric, once that is an alert", () => {
  const message = "the backlog command of pod web-1 exited with code 1";
  const conditions = [{ type: "ScalingActive", status: "False", message }];
  const autoscalers = [{ spec: { scaleTargetRef: { kind: "Deployment", name: "web" } }, status: { conditions } }];
  const reports = [{ alerts: [{ id: "autoscaler/web", reason: "its backlog command fails" }] }];
  expect(diagnose(factsWith({ autoscalers }), DEPLOYMENTS, deployment("web")).healthy).toBe(true);
  expect(diagnose(factsWith({ autoscalers, reports }), DEPLOYMENTS, deployment("web"))).toMatchObject({
    healthy: false,
    message: "does not scale: its backlog command fails",
    details: [message],
  });
});

function replica(replicaSet: string, nodeName?: string): KubeObject {
  const ownerReferences = [{ kind: "ReplicaSet", name: replicaSet, controller: true }];
  const conditions = [{ type: "PodScheduled", message: "0/3 nodes are available: 1 Insufficient cpu." }];
  return {
    metadata: { name: `web-${nodeName}`, namespace: "shop", ownerReferences },
    spec: { nodeName, containers: [], volumes: [{ name: "data", persistentVolumeClaim: { claimName: "uploads" } }] },
    status: nodeName ? { phase: "Running" } : { phase: "Pending", conditions },
  } as unknown as KubeObject;
}

it.each([
  ["web-1", "ReadWriteMany", "has no node: the machines have no room for more replicas", "tri cluster token create"],
  [
    "web-1",
    "ReadWriteOnce",
    "has no node: the volume uploads ties all replicas to node1, which has no room for more",
    "tri volume move uploads --to NODE -n shop",
  ],
  // A new version may request too much.
  ["web-0", "ReadWriteOnce", "is not scheduled", "tri why pod/web-undefined -n shop"],
])("explains a pending replica of web-1 beside one of %s on a %s volume", (running, mode, message, command) => {
  const pending = replica("web-1");
  const claim = { metadata: { name: "uploads" }, spec: { accessModes: [mode] }, status: { phase: "Bound" } };
  const facts = factsWith({ pods: [pending, replica(running, "node1")], claims: [claim] });
  expect(diagnose(facts, PODS, pending)).toMatchObject({ message, fixes: [{ command }] });
});
