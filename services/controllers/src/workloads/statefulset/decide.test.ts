import type { Pod, StatefulSet, StatefulSetSpec, StatefulSetStatus } from "@trireme/api";
import { PRIMARY_LABELS, REPLICATED_CLAIM } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { claimsOf, isCondemned, ownersOf, volumesOf } from "./claims.ts";
import { REVISION_LABEL } from "../revisions.ts";
import { decideStatefulSet } from "./decide.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");
const LABELS = { app: "db" };

function set(replicas: number, spec: Partial<StatefulSetSpec> = {}, status?: Partial<StatefulSetStatus>): StatefulSet {
  return {
    metadata: { name: "db", namespace: "default", uid: "sts-1", generation: 1 },
    spec: {
      replicas,
      serviceName: "db",
      selector: { matchLabels: LABELS },
      template: { metadata: { labels: LABELS }, spec: { containers: [{ name: "c" }] } },
      ...spec,
    },
    ...(status === undefined ? {} : { status: { replicas, ...status } }),
  };
}

/** Builds a pod from a description such as `0`, `1 old`, `2 ending` or `0 unready`. */
function pod(what: string): Pod {
  const [ordinal, ...words] = what.split(" ");
  const has = (word: string): boolean => words.includes(word);
  const ready = !has("unready") && !has("failed");
  return {
    metadata: {
      name: `db-${ordinal}`,
      namespace: "default",
      uid: `uid-${ordinal}`,
      labels: { ...LABELS, [REVISION_LABEL]: has("old") ? "db-old" : "db-new", ...(has("primary") && PRIMARY_LABELS) },
      ownerReferences: [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "sts-1", controller: true }],
      ...(has("ending") ? { deletionTimestamp: "2026-11-22T10:00:00Z" } : {}),
    },
    spec: { containers: [], nodeName: has("lost") ? "lost" : "n1" },
    status: {
      phase: has("failed") ? "Failed" : "Running",
      conditions: [{ type: "Ready", status: ready ? "True" : "False", lastTransitionTime: "2026-11-22T09:59:57Z" }],
    },
  };
}

const decide = (of: StatefulSet, pods: readonly string[]) =>
  decideStatefulSet({ set: of, updateRevision: "db-new", pods: pods.map(pod), isLost: (node) => node === "lost" }, NOW);
const actionsOf = (of: StatefulSet, ...pods: string[]): string[] =>
  decide(of, pods).actions.map((one) =>
    one.type === "create" ? `create ${one.ordinal} ${one.revision}` : `${one.type} ${one.pod.metadata.name}`,
  );

describe("a StatefulSet", () => {
  it("creates at most 500 pods at a time", () => {
    const huge = set(2_147_483_647, { podManagementPolicy: "Parallel" });
    expect(actionsOf(huge)).toHaveLength(500);
    expect(actionsOf(huge, "0", "1")[0]).toBe("create 2 db-new");
  });

  it("creates pods in order, each when its predecessors are ready", () => {
    expect(actionsOf(set(3))).toEqual(["create 0 db-new"]);
    expect(actionsOf(set(3), "0 unready")).toEqual([]);
    expect(actionsOf(set(3), "0")).toEqual(["create 1 db-new"]);
    expect(actionsOf(set(3), "0", "2")).toEqual(["create 1 db-new"]);
    expect(actionsOf(set(3), "0", "1 ending", "2")).toEqual([]);
    expect(actionsOf(set(3), "0", "1 failed", "2")).toEqual(["delete db-1"]);
    expect(actionsOf(set(2, { ordinals: { start: 5 } }), "5")).toEqual(["create 6 db-new"]);
  });

  it("creates and deletes all pods at once with podManagementPolicy Parallel", () => {
    const parallel = { podManagementPolicy: "Parallel" };
    expect(actionsOf(set(3, parallel), "1 unready")).toEqual(["create 0 db-new", "create 2 db-new"]);
    expect(actionsOf(set(1, parallel), "0", "1", "2")).toEqual(["delete db-2", "delete db-1"]);
  });

  it("deletes surplus pods in reverse order", () => {
    expect(actionsOf(set(1), "0", "1", "2")).toEqual(["delete db-2"]);
    expect(actionsOf(set(1), "0", "1", "2 ending")).toEqual([]);
    expect(actionsOf(set(0), "0")).toEqual(["delete db-0"]);
  });

  it("deletes no surplus pod that is unhealthy while a lower one is unhealthy, too", () => {
    expect(actionsOf(set(0), "0 unready", "1 unready", "2 unready")).toEqual([]);
    expect(actionsOf(set(0), "0 unready", "1 unready", "2")).toEqual(["delete db-2"]);
    expect(actionsOf(set(1), "0", "1", "2 unready")).toEqual(["delete db-2"]);
    expect(actionsOf(set(1), "0 unready", "1", "2")).toEqual([]);
    const parallel = { podManagementPolicy: "Parallel" };
    expect(actionsOf(set(0, parallel), "0 unready", "1 unready")).toEqual(["delete db-1", "delete db-0"]);
  });

  it("updates pods in reverse order, waiting for each", () => {
    const old = set(3, {}, { currentRevision: "db-old" });
    expect(actionsOf(old, "0 old", "1 old", "2 old")).toEqual(["delete db-2"]);
    expect(actionsOf(old, "0 old", "1 old", "2 unready")).toEqual([]);
    expect(actionsOf(old, "0 old", "1 old", "2")).toEqual(["delete db-1"]);
    expect(actionsOf(set(1, { updateStrategy: { type: "OnDelete" } }), "0 old")).toEqual([]);
    expect(actionsOf(old, "0 old unready", "1 old", "2 old")).toEqual([]);
    // A revision whose pod never became ready must not block the next rollout.
    expect(actionsOf(old, "0 old unready")).toEqual(["delete db-0"]);
    expect(actionsOf(set(3), "0", "1 old unready", "2 old unready")).toEqual(["delete db-1"]);
    expect(actionsOf(old, "0 old", "1 old unready", "2 unready")).toEqual([]);
  });

  it.each([2, "30%"])("updates several pods at once with maxUnavailable %s", (maxUnavailable) => {
    const spec = { podManagementPolicy: "Parallel", updateStrategy: { rollingUpdate: { maxUnavailable } } };
    const fast = set(4, spec, { currentRevision: "db-old" });
    expect(actionsOf(fast, "0 old", "1 old", "2 old", "3 old")).toEqual(["delete db-3", "delete db-2"]);
    expect(actionsOf(fast, "0 old", "1 old", "2", "3 unready")).toEqual(["delete db-1"]);
    expect(actionsOf(fast, "0 old unready", "1 old", "2 old", "3 unready")).toEqual([]);
  });

  it("starts a Parallel update with a broken pod that uses up maxUnavailable", () => {
    const parallel = set(3, { podManagementPolicy: "Parallel" }, { currentRevision: "db-old" });
    expect(actionsOf(parallel, "0 old unready", "1 old unready", "2 old")).toEqual(["delete db-1"]);
    expect(actionsOf(parallel, "0 old unready", "1 unready", "2 old")).toEqual([]);
  });

  it("keeps the old template below the partition", () => {
    const split = { updateStrategy: { rollingUpdate: { partition: 2 } } };
    const half = set(3, split, { currentRevision: "db-old" });
    expect(actionsOf(half, "0 old", "1 old", "2 old")).toEqual(["delete db-2"]);
    expect(actionsOf(half, "0 old", "1 old", "2")).toEqual([]);
    expect(actionsOf(half, "0 old", "2")).toEqual(["create 1 db-old"]);
    expect(decide(half, ["0 old", "1 old", "2"]).status).toMatchObject({
      currentRevision: "db-old",
      currentReplicas: 2,
      updateRevision: "db-new",
      updatedReplicas: 1,
    });
  });

  it("makes the new revision current once all pods are updated and ready", () => {
    const old = set(2, {}, { currentRevision: "db-old" });
    expect(decide(old, ["0", "1 unready"]).status.currentRevision).toBe("db-old");
    expect(decide(old, ["0", "1"]).status).toMatchObject({ currentRevision: "db-new", currentReplicas: 2 });
  });

  it("waits for minReadySeconds", () => {
    const delayed = set(2, { minReadySeconds: 10 });
    expect(decide(delayed, ["0"])).toMatchObject({ actions: [], requeueAfterMs: 7_000 });
  });

  it("adopts only pods whose name belongs to the set", () => {
    const orphan = (name: string): Pod => ({
      metadata: { name, namespace: "default", labels: { ...LABELS, [REVISION_LABEL]: "db-new" } },
      spec: { containers: [] },
    });
    const pods = [orphan("db-0"), orphan("db-01"), orphan("other-0")];
    const { actions } = decideStatefulSet({ set: set(1), updateRevision: "db-new", pods, isLost: () => false }, NOW);
    expect(actions).toMatchObject([{ type: "adopt", pod: { metadata: { name: "db-0" } } }]);
  });
});

describe("a StatefulSet's claims", () => {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const withClaims = (whenDeleted = "Retain", whenScaled = "Retain"): StatefulSet =>
    set(2, {
      volumeClaimTemplates: [{ metadata: { name: "data", labels: { tier: "x" } }, spec }],
      persistentVolumeClaimRetentionPolicy: { whenDeleted, whenScaled },
    });

  it("are named by template, set and ordinal, and replace the template's volumes of that name", () => {
    expect(claimsOf(withClaims(), 1)).toMatchObject([
      { metadata: { name: "data-db-1", namespace: "default", labels: { tier: "x", ...LABELS } }, spec },
    ]);
    const volumes = [
      { name: "data", emptyDir: {} },
      { name: "tmp", emptyDir: {} },
    ];
    expect(volumesOf(withClaims(), volumes, 1)).toEqual([
      { name: "data", persistentVolumeClaim: { claimName: "data-db-1" } },
      { name: "tmp", emptyDir: {} },
    ]);
  });

  it("have the set as their controller, beside other owners", () => {
    const of = withClaims("Delete");
    const claim = claimsOf(of, 1)[0]!;
    const ours = claim.metadata.ownerReferences![0]!;
    expect(ours).toMatchObject({ controller: true, blockOwnerDeletion: true });
    expect(ownersOf(of, pod("1"), false, claim)).toBeUndefined();
    const other = { apiVersion: "v1", kind: "ConfigMap", name: "c", uid: "c" };
    claim.metadata.ownerReferences = [other, { ...ours, controller: false }];
    expect(ownersOf(of, pod("1"), false, claim)).toEqual([other, ours]);
  });

  it("are not reused after a scale-down that deletes them, and are left to another controller", () => {
    const of = withClaims("Delete", "Delete");
    const claim = claimsOf(of, 1)[0]!;
    expect(claim.metadata.ownerReferences).toMatchObject([{ uid: "sts-1" }]);
    expect(isCondemned(claim, "db-1")).toBe(false);
    claim.metadata.ownerReferences = ownersOf(of, pod("1"), true, claim)!;
    expect(isCondemned(claim, "db-1")).toBe(true);
    claim.metadata.ownerReferences = [{ apiVersion: "x/v1", kind: "Database", name: "d", uid: "d", controller: true }];
    expect(ownersOf(of, pod("1"), true, claim)).toBeUndefined();
  });

  it.each([
    ["Retain", "Retain", false, undefined],
    ["Delete", "Retain", false, ["StatefulSet"]],
    ["Delete", "Retain", true, ["StatefulSet"]],
    ["Retain", "Delete", false, undefined],
    ["Retain", "Delete", true, ["Pod"]],
    ["Delete", "Delete", true, ["Pod"]],
  ])("deleted: %s, scaled: %s, scaled away %s: owned by %s", (deleted, scaled, isScaledDown, owners) => {
    const of = withClaims(deleted, scaled);
    const claim = claimsOf(withClaims(), 1)[0]!;
    expect(ownersOf(of, pod("1"), isScaledDown, claim)?.map(({ kind }) => kind)).toEqual(owners);
    const set1 = { apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "sts-1" };
    const owned = { ...claim, metadata: { ...claim.metadata, ownerReferences: [set1] } };
    // If the policy is changed back, the owner reference is removed.
    expect(ownersOf(withClaims(), pod("1"), false, owned)).toEqual([]);
  });
});

describe("the update of a database with standbys", () => {
  const template = {
    metadata: { labels: LABELS, annotations: { [REPLICATED_CLAIM]: "data" } },
    spec: { containers: [] },
  };
  const updateStrategy = { type: "RollingUpdate", rollingUpdate: { maxUnavailable: 3 } } as const;
  const database = set(3, { podManagementPolicy: "Parallel", template, updateStrategy }, { currentRevision: "db-old" });

  it.each([
    ["begins with one standby", ["0 old", "1 old", "2 old primary"], [1]],
    ["waits while a standby stops", ["0 old", "1 old ending", "2 old primary"], []],
    ["waits until the new standby streams", ["0 old", "1 unready", "2 old primary"], []],
    ["goes on with the other standby", ["0 old", "1", "2 old primary"], [0]],
    ["keeps the primary until both stream", ["0 unready", "1", "2 old primary"], []],
    ["ends with the primary", ["0", "1", "2 old primary"], [2]],
    ["begins with a standby that does not stream", ["0 old unready", "1 old", "2 old primary"], [0]],
    ["replaces a broken seed, for which a new standby waits", ["0 old unready", "1 old unready", "2 unready"], [1, 0]],
    ["leaves a primary whose node is silent", ["0 old primary lost", "1 old", "2 old"], []],
  ])("%s", (_, pods, replaced) => {
    expect(actionsOf(database, ...pods)).toEqual(replaced.map((ordinal) => `delete db-${ordinal}`));
  });
});
