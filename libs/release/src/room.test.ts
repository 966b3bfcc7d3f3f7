import type { KubeObject } from "@trireme/api";
import { WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Dependents, serviceState } from "./service-state.ts";
import { type ServiceState, inState } from "./states/table.ts";
import { type Watched, applyGracePeriods } from "./verdict.ts";

const FULL = { type: "PodScheduled", status: "False", reason: "Unschedulable", message: "1 Insufficient cpu" };
const READY = {
  phase: "Running",
  conditions: [{ type: "Ready", status: "True" }],
  containerStatuses: [{ name: "c", ready: true, restartCount: 0, state: { running: {} } }],
};
const STATUSES = {
  available: READY,
  observed: READY,
  waiting: { conditions: [FULL] },
  nominated: { conditions: [FULL], nominatedNodeName: "n1" },
};

interface Situation {
  readonly pods: readonly (keyof typeof STATUSES)[];
  readonly old?: number;
  readonly isFixed?: boolean;
  readonly isManifest?: boolean;
  /** Whether a quota has rejected a further pod. */
  readonly isAtQuota?: boolean;
}

function stateOf({ pods, old = 0, isAtQuota, isFixed, isManifest }: Situation): ServiceState {
  const template = {
    metadata: { annotations: isManifest ? {} : { [WARM_UP_SECONDS]: "6" } },
    spec: { containers: [] },
  };
  const available = pods.filter((one) => one === "available").length;
  const conditions = isAtQuota ? [{ type: "ReplicaFailure", status: "True", message: "exceeded quota" }] : [];
  const workload = {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "web", uid: "web" },
    spec: { replicas: pods.length, template },
    status: {
      replicas: pods.length + old,
      updatedReplicas: pods.length,
      availableReplicas: available + old,
      conditions,
    },
  };
  const set = {
    metadata: { uid: "set", ownerReferences: [{ uid: "web" }] },
    spec: { template },
    status: { availableReplicas: available },
  };
  const autoscaler = { kind: "HorizontalPodAutoscaler", spec: { scaleTargetRef: { kind: "Deployment", name: "web" } } };
  const dependents = {
    pods: pods.map((one) => ({
      metadata: { ownerReferences: [{ uid: "set" }] },
      spec: template.spec,
      status: STATUSES[one],
    })),
    replicaSets: [set],
    members: isFixed ? [] : [autoscaler],
  };
  return serviceState(workload, dependents as unknown as Dependents);
}

it.each<[string, Situation]>([
  ["ready: Running, but 1 more replica has no room", { pods: ["available", "waiting"] }],
  ["ready: Running, but 2 more replicas have no room", { pods: ["available", "waiting", "waiting"] }],
  ["starting: Waiting for another pod to stop and make room", { pods: ["available", "nominated", "waiting"] }],
  ["starting: Started, checking that it stays up", { pods: ["available", "observed", "waiting"] }],
  ["starting: Started, checking that it stays up", { pods: ["observed", "waiting"], old: 1, isFixed: true }],
  ["failing: Unschedulable: 1 Insufficient cpu", { pods: ["available", "waiting"], old: 1 }],
  ["failing: Unschedulable: 1 Insufficient cpu", { pods: ["available", "waiting"], isFixed: true }],
  ["failing: Unschedulable: 1 Insufficient cpu", { pods: ["available", "waiting"], isManifest: true }],
  ["failing: Unschedulable: 1 Insufficient cpu", { pods: ["waiting", "waiting"] }],
  ["starting: Started, checking that it stays up", { pods: ["observed"], old: 2, isAtQuota: true }],
  ["failing: exceeded quota", { pods: ["available"], old: 2, isAtQuota: true }],
  ["failing: exceeded quota", { pods: ["observed"], old: 2, isAtQuota: true, isManifest: true }],
])("is %s with %j", (expected, situation) => {
  const { phase, status } = stateOf(situation);
  expect(`${phase}: ${status}`).toBe(expected);
});

it("names stop-first if the only pod has no room for a second", () => {
  expect(stateOf({ pods: ["waiting"], old: 1 }).composeFix).toContain("deploy.update_config.order: stop-first");
  expect(stateOf({ pods: ["waiting"] }).composeFix).toBeUndefined();
});

/** Returns the second at which a service with these states fails. */
function failsAt(stateAt: (second: number) => ServiceState): number {
  const workload: KubeObject = { metadata: { name: "web" } };
  let service: Watched = { workload, state: stateAt(0), isUpdate: true };
  for (let second = 0; second < 300; second++) {
    const { services, failing } = applyGracePeriods([{ ...service, state: stateAt(second) }], second * 1000);
    if (failing.length > 0) return second;
    service = services[0]!;
  }
  return Infinity;
}

it("fails for lack of room only if that lasts", () => {
  const stuck = stateOf({ pods: ["available", "waiting"], old: 1 });
  const moving = stateOf({ pods: ["available", "nominated"] });
  expect(failsAt((second) => (second % 10 === 0 || second > 100 ? stuck : moving))).toBe(125);
});

it("gives each replica that an autoscaler adds its own time to start", () => {
  const probing = (ready: number) => inState({ ready, desired: 12, startMs: 0 }, { type: "Probing", port: 80 });
  expect(failsAt((second) => probing(Math.min(5, Math.floor(second / 20))))).toBe(160);
});
