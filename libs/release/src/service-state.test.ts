import type { KubeObject } from "@trireme/api";
import { describe, expect, it } from "vitest";
import {
  ON_FAILURE,
  ON_SUCCESS,
  PRIMARY_LABELS,
  STANDBYS_LABEL,
  START_SECONDS,
  WARM_UP_SECONDS,
} from "@trireme/contracts";
import { type Dependents, type Role, jobFailure, serviceState } from "./service-state.ts";
import { isServiceRunning } from "./states/table.ts";

describe("serviceState", () => {
  const template = (image: string, labels = {}) => ({ metadata: { labels }, spec: { containers: [{ image }] } });
  const deployment = {
    kind: "Deployment",
    metadata: { name: "web", uid: "web", generation: 2 },
    spec: { replicas: 1, template: template("10") },
    status: { observedGeneration: 2 },
  };
  const replicaSets = ["9", "10"].map((uid) => ({
    metadata: { uid, ownerReferences: [{ uid: "web" }], annotations: { "deployment.kubernetes.io/revision": uid } },
    spec: { template: template(uid, { "pod-template-hash": uid }) },
  }));
  const summary = (pod: object, uid = "10", workload: KubeObject = deployment): string => {
    const pods = [{ metadata: { name: "p", ownerReferences: [{ uid }] }, spec: {}, ...pod }];
    const { phase, status, failure } = serviceState(workload, { pods, replicaSets } as unknown as Dependents);
    return [phase, status, failure?.id].filter(Boolean).join(" / ");
  };
  const container = (status: object) => ({ status: { containerStatuses: [{ name: "c", ...status }] } });
  const waiting = (reason: string, message: string) => container({ state: { waiting: { reason, message } } });
  const unscheduled = (reason: string, message: string) => ({
    status: { conditions: [{ type: "PodScheduled", reason, message }] },
  });
  const crashing = container({
    restartCount: 2,
    state: { waiting: { reason: "CrashLoopBackOff" } },
    lastState: { terminated: { exitCode: 137, reason: "OOMKilled" } },
  });

  const stateOf = (pods: object[], workload: object = deployment) => {
    const owned = pods.map((pod) => ({ metadata: { name: "p", ownerReferences: [{ uid: "10" }] }, spec: {}, ...pod }));
    return serviceState(workload as KubeObject, { pods: owned, replicaSets } as unknown as Dependents);
  };

  it("shows the worst pod with its container, but none that was evicted or that its controller has not observed", () => {
    const starting = container({ state: { running: {} } });
    const shown = { pod: "p", name: "c", hasLog: false };
    expect(stateOf([starting, waiting("ErrImagePull", "")])).toMatchObject({ type: "NoImage", container: shown });
    expect(stateOf([starting, { status: { ...crashing.status, phase: "Failed" } }]).type).toBe("Probing");
    expect(stateOf([crashing], { ...deployment, status: { observedGeneration: 1 } }).type).toBe("Starting");
  });

  it("names the port for which a container waits, and the time that its file allows", () => {
    const containers = [{ name: "other" }, { name: "c", startupProbe: { tcpSocket: { port: 80 } } }];
    expect(stateOf([{ spec: { containers }, ...container({ state: { running: {} } }) }])).toMatchObject({ port: 80 });
    const annotations = { [WARM_UP_SECONDS]: "6", [START_SECONDS]: "90" };
    expect(stateOf([], { ...deployment, spec: { template: { metadata: { annotations } } } }).startMs).toBe(90_000);
  });

  it.each([
    ["DeadlineExceeded", { exitCode: 1 }, "too late"],
    ["BackoffLimitExceeded", { exitCode: 0 }, "Failed in each attempt"],
    ["BackoffLimitExceeded", { exitCode: 3 }, "Exited with code 3"],
    ["BackoffLimitExceeded", { exitCode: 137, reason: "OOMKilled" }, "Exited with code 137: out of memory"],
  ])("describes a Job that has failed for %s after %j", (reason, terminated, expected) => {
    const conditions = [{ type: "Failed", status: "True", reason, message: "too late" }];
    const pods = [{}, container({}), container({ lastState: { terminated } })];
    const owned = pods.map((pod) => ({ metadata: { ownerReferences: [{ uid: "job" }] }, ...pod }));
    expect(jobFailure({ metadata: { uid: "job" }, status: { conditions } } as never, owned as never)).toBe(expected);
  });

  it("proposes a node if the cluster has none", () => {
    const metadata = { name: "p", ownerReferences: [{ uid: "10" }] };
    const pods = [{ metadata, spec: {}, ...unscheduled("Unschedulable", "no nodes available to schedule pods") }];
    const { fix } = serviceState(deployment, { pods, replicaSets } as unknown as Dependents);
    expect(fix).toMatch(/tri server --with-node --install[^]*tri cluster token create/);
  });

  it("waits for the grace period of a pod of the old template", () => {
    const metadata = { name: "p", ownerReferences: [{ uid: "9", controller: true }], deletionGracePeriodSeconds: 90 };
    const state = serviceState(deployment, { pods: [{ metadata, spec: {} }], replicaSets } as unknown as Dependents);
    expect(state).toMatchObject({ status: "Waiting for the old pod to stop", stopMs: 90_000 });
  });

  it("names the quota that rejects a pod, since the file may be correct", () => {
    const message = 'pods "web-g65jm" is forbidden: exceeded quota: tri.limits, requested: pods=1';
    const conditions = [{ type: "ReplicaFailure", status: "True", message }];
    const metadata = { ...deployment.metadata, namespace: "shop" };
    const workload = { ...deployment, metadata, status: { ...deployment.status, conditions } };
    const { fix } = serviceState(workload, { pods: [], replicaSets: [] });
    expect(fix).toContain("kubectl -n shop edit quota tri.limits");
  });

  it.each([
    [
      "waiting / Waiting for db",
      { spec: { schedulingGates: [{}] }, ...unscheduled("SchedulingGated", "Waiting for db") },
    ],
    ["starting / Started, not healthy yet", container({ state: { running: {} } })],
    ["failing / ErrImagePull: gone / image-not-found", waiting("ErrImagePull", "gone")],
    [
      "failing / Its user is not in /etc/passwd of the image / not-ready",
      waiting("CreateContainerError", "mount callback failed on /tmp/containerd-mount1: no users found"),
    ],
    [
      "failing / CreateContainerError: no such file / not-ready",
      waiting(
        "CreateContainerError",
        "failed to create containerd task: runc create failed: unable to start container process: no such file",
      ),
    ],
    ["failing / Exited with code 1", container({ state: { terminated: { exitCode: 1 } } })],
    ["failing / Exited with code 137: out of memory / not-ready", crashing],
    ["failing / Unschedulable: Insufficient cpu / not-ready", unscheduled("Unschedulable", "Insufficient cpu")],
    ["failing / Unschedulable: untolerated taint", unscheduled("Unschedulable", "untolerated taint")],
  ])("%s", (expected, pod) => expect(summary(pod)).toBe(expected));

  it.each([
    ["a server that ends at once", true, "00:05", "failing"],
    ["a server that ends after 6 s", true, "00:06", "ready"],
    ["a task that replaces one that was still running", true, "00:30", "ready"],
    ["a task", false, "00:01", "ready"],
  ])("after exit code 0 of %s", (_, isServer, end, phase) => {
    const terminated = { exitCode: 0, startedAt: "2026-01-01T00:00:00Z", finishedAt: `2026-01-01T00:${end}Z` };
    const metadata = { name: "p", ownerReferences: [{ uid: "10" }] };
    const pods = [{ metadata, spec: {}, ...container({ ready: true, state: { terminated } }) }];
    expect(serviceState(deployment, { pods, replicaSets } as unknown as Dependents, { isServer }).phase).toBe(phase);
  });

  it.each([
    ["ready", "has exited on purpose", 0, {}, 1],
    ["starting", "has crashed", 1, {}, 1],
    ["starting", "must pass a check", 0, { readinessProbe: {} }, 1],
    ["starting", "has not replaced the old pod", 0, {}, 2],
  ])("is %s after the restart of a worker that %s", (phase, _, exitCode, probes, replicas) => {
    const terminated = { exitCode, startedAt: "2026-01-01T00:00:00Z", finishedAt: "2026-01-01T00:00:20Z" };
    const metadata = { name: "p", ownerReferences: [{ uid: "10" }], annotations: { [WARM_UP_SECONDS]: "6" } };
    const restarted = container({ restartCount: 3, state: { running: {} }, lastState: { terminated } });
    const pod = { metadata, spec: { containers: [{ name: "c", ...probes }] }, ...restarted };
    const workload = { ...deployment, status: { ...deployment.status, replicas } };
    expect(summary(pod, "10", workload)).toMatch(`${phase} /`);
  });

  const typeOf = (pod: object | undefined, workload: object = {}): string => {
    const { metadata, ...rest } = { metadata: {}, ...pod };
    const ownerReferences = [{ uid: "10" }, { uid: "web" }];
    const pods = pod
      ? [{ metadata: { name: "p", ownerReferences, ...metadata }, spec: { containers: [] }, ...rest }]
      : [];
    return serviceState({ ...deployment, ...workload }, { pods, replicaSets } as unknown as Dependents).type;
  };
  const READY = { status: { conditions: [{ type: "Ready", status: "True" }] } };
  const stopped = (annotation: string, exitCode: number) => ({
    metadata: { annotations: { [`${annotation}c`]: "stop" } },
    ...container({ restartCount: 0, state: { terminated: { exitCode } } }),
  });

  it.each([
    ["Starting", waiting("ContainerCreating", "")],
    ["Initializing", { status: { initContainerStatuses: [{ name: "i", state: { running: {} } }] } }],
    ["Ended", stopped(ON_SUCCESS, 0)],
    ["Exited", stopped(ON_FAILURE, 1)],
    ["BackingOff", crashing],
    ["CrashLoop", { ...crashing, metadata: { annotations: { [WARM_UP_SECONDS]: "6" } } }],
    ["WrongArchitecture", waiting("ErrImagePull", "no match for platform")],
    ["Started", READY],
  ])("names the state %s of a pod", (type, pod) => expect(typeOf(pod)).toBe(type));

  const withSpec = (spec: object) => ({ spec: { ...deployment.spec, ...spec } });
  const withStatus = (status: object) => ({ status: { ...deployment.status, ...status } });
  const withCondition = (type: string) => withStatus({ conditions: [{ type, status: "True" }] });

  it.each([
    ["Running", withStatus({ replicas: 1, updatedReplicas: 1, availableReplicas: 1 }), READY],
    ["Stopped", withSpec({ replicas: 0 }), undefined],
    ["Paused", withSpec({ paused: true }), READY],
    ["Replacing", withStatus({ replicas: 2 }), READY],
    ["Started", withStatus({ replicas: 1 }), READY],
    ["Rejected", withCondition("ReplicaFailure"), undefined],
    ["Starting", { kind: "Job" }, undefined],
    ["Probing", { kind: "Job" }, container({ state: { running: {} } })],
    ["Completing", { kind: "Job" }, { status: { phase: "Succeeded" } }],
    ["Completed", { kind: "Job", ...withCondition("Complete") }, undefined],
    ["JobFailed", { kind: "Job", ...withCondition("Failed") }, undefined],
    ["Suspended", { kind: "Job", ...withSpec({ suspend: true }) }, undefined],
  ])("names the state %s of %j", (type, workload, pod) => expect(typeOf(pod, workload)).toBe(type));

  it("ignores the pods of the version that is being replaced", () => {
    expect(summary(crashing, "9")).toBe("starting / Starting");
  });

  it.each([
    ["has no ReplicaSet yet", "11"],
    ["returns to an earlier ReplicaSet", "9"],
  ])("ignores the old pods while a Deployment that stops them first %s", (_, image) => {
    const updated = { ...deployment, spec: { replicas: 1, template: template(image) } };
    const completed = container({ ready: true, state: { terminated: { exitCode: 0 } } });
    for (const pod of [crashing, completed]) expect(summary(pod, "10", updated)).toBe("starting / Starting");
  });

  it("states that a running Job has no result yet", () => {
    const pod = { status: { conditions: [{ type: "Ready", status: "True" }] } };
    expect(summary(pod, "web", { ...deployment, kind: "Job" })).toBe(
      "ready / Still running, and may yet fail; check with `tri ps`",
    );
  });

  it("fails with the exit code of a failed Job", () => {
    const job = { ...deployment, kind: "Job", status: { conditions: [{ type: "Failed", status: "True" }] } };
    const pod = container({ state: { terminated: { exitCode: 3 } } });
    expect(summary(pod, "web", job)).toBe("failing / Exited with code 3 / not-ready");
  });
});

describe("a database with standbys", () => {
  const ready = { phase: "Running", conditions: [{ type: "Ready", status: "True" }], containerStatuses: [] };
  const probing = (more = {}) => ({
    phase: "Running",
    containerStatuses: [{ name: "c", state: { running: {} }, ...more }],
  });
  const annotations = { status: '{"state":"creating replica"}' };
  const primary = { labels: PRIMARY_LABELS, status: ready };
  const standby = { status: ready };
  const failed = probing({ lastState: { terminated: { exitCode: 1 } } });
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message: "no node" }];
  const unreachable = [{ type: "Ready", status: "False", reason: "NodeNotReady" }];
  const lost = { status: { phase: "Running", conditions: unreachable } };
  const nodeless = { status: { phase: "Pending", conditions } };

  function stateOf(members: readonly { status: object }[], role: Role, progress = {}) {
    const pods = members.map(({ status, ...metadata }, i) => ({
      metadata: { name: `db-${i}`, ownerReferences: [{ uid: "db", controller: true }], ...metadata },
      spec: { nodeName: `node${i}` },
      status,
    }));
    const count = members.filter(({ status }) => status === ready).length;
    const set = {
      kind: "StatefulSet",
      metadata: { name: "db", uid: "db" },
      spec: { replicas: 3, selector: { matchLabels: { [STANDBYS_LABEL]: "2" } }, template: {} },
      status: { replicas: 3, updatedReplicas: 3, readyReplicas: count, availableReplicas: count, ...progress },
    };
    return serviceState(set, { pods, replicaSets: [] } as unknown as Dependents, role);
  }

  it.each([
    ["UpdateStalled", {}],
    ["UpdateDeferred", { isReturn: true }],
    ["UpdateDeferred", { mayLackStandby: true }],
  ])("is %s if a member is down before the update of the others: %j", (type, role) => {
    const state = stateOf([primary, standby, lost], role, { updateRevision: "new", updatedReplicas: 0 });
    expect(state).toMatchObject({ type, node: "node2" });
  });

  it.each<[string, { status: object }[], boolean?]>([
    ["ready / Running", [primary, standby, standby]],
    ["starting / Electing a primary", [standby, standby, standby]],
    ["waiting / db-2 copies the primary", [primary, standby, { annotations, status: probing() } as never]],
    ["starting / Started, not healthy yet", [primary, standby, { annotations, status: failed } as never]],
    ["ready / Running, but a standby is missing", [primary, standby, { status: probing() }], true],
    ["ready / Running, but a standby is missing", [primary, standby, nodeless]],
    ["ready / Running, but a standby is missing: node node2 is down", [primary, standby, lost]],
    ["waiting / Waiting for node node1, which is down", [primary, lost, lost]],
    ["starting / Started, not healthy yet", [{ status: probing() }, { status: probing() }, nodeless]],
    ["failing / Unschedulable: no node", [primary, nodeless, nodeless]],
    ["starting / Started, not healthy yet", [primary, { status: probing() }, { status: probing() }], true],
  ])("is %s", (expected, members, mayLackStandby = false) => {
    const state = stateOf(members, { mayLackStandby });
    expect(`${state.phase} / ${state.status}`).toBe(expected);
    expect(isServiceRunning(state)).toBe(state.phase === "ready");
  });
});
