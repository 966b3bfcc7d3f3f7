import {
  AUTO_ROLLBACK,
  type Deployment,
  MANIFEST_SERVICE,
  type Pod,
  type ReplicaSet,
  WARM_UP_SECONDS,
} from "@trireme/api";
import { describe, expect, it } from "vitest";
import { type DeploymentDecision, decideDeployment } from "./decide.ts";
import { rollingLimits } from "./limits.ts";
import { rolledBack } from "./rollback.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");

function deployment(spec: Partial<Deployment["spec"]> = {}, image = "web:1"): Deployment {
  return {
    metadata: {
      name: "web",
      namespace: "default",
      uid: "d-1",
      generation: 1,
      creationTimestamp: "2026-11-22T09:00:00Z",
    },
    spec: {
      replicas: 3,
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c", image }] } },
      progressDeadlineSeconds: 600,
      ...spec,
    },
  };
}

/** Returns a newly created ReplicaSet as the API would store it. */
function stored(set: ReplicaSet, change: { replicas?: number; available?: number; at?: string } = {}): ReplicaSet {
  const replicas = change.replicas ?? set.spec.replicas ?? 0;
  return {
    ...set,
    metadata: {
      ...set.metadata,
      uid: `uid-${set.metadata.name}`,
      generation: 1,
      creationTimestamp: change.at ?? "2026-11-22T09:00:00Z",
    },
    spec: { ...set.spec, replicas },
    status: {
      replicas,
      readyReplicas: change.available ?? replicas,
      availableReplicas: change.available ?? replicas,
      observedGeneration: 1,
    },
  };
}

function decide(d: Deployment, sets: ReplicaSet[], pods: Pod[] = [], now = NOW): DeploymentDecision {
  return decideDeployment({ deployment: d, replicaSets: sets, podsOf: () => pods }, now);
}

function createdBy(decision: DeploymentDecision): ReplicaSet {
  const create = decision.actions.find((action) => action.type === "create");
  if (create?.type !== "create") throw new Error("nothing was created");
  return create.replicaSet;
}

function sizes(decision: DeploymentDecision): Record<string, number> {
  const out: Record<string, number> = {};
  for (const action of decision.actions) {
    if (action.type === "create" || action.type === "update") {
      out[action.replicaSet.metadata.name] = action.replicaSet.spec.replicas ?? -1;
    }
  }
  return out;
}

const first = (d: Deployment): ReplicaSet => createdBy(decide(d, []));

describe("a new Deployment", () => {
  const decision = decide(deployment(), []);
  const set = createdBy(decision);

  it("gets a ReplicaSet named by the template's hash, with owner reference and annotations", () => {
    const hash = set.metadata.labels!["pod-template-hash"]!;
    expect(set.metadata.name).toBe(`web-${hash}`);
    expect(hash).toMatch(/^[bcdfghjklmnpqrstvwxz2456789]{6,10}$/);
    expect(set.spec.selector.matchLabels).toEqual({ app: "web", "pod-template-hash": hash });
    expect(set.spec.template.metadata!.labels).toEqual({ app: "web", "pod-template-hash": hash });
    expect(set.metadata.annotations).toEqual({
      "deployment.kubernetes.io/revision": "1",
      "deployment.kubernetes.io/desired-replicas": "3",
      "deployment.kubernetes.io/max-replicas": "4",
    });
    expect(set.metadata.ownerReferences![0]).toMatchObject({
      kind: "Deployment",
      name: "web",
      uid: "d-1",
      controller: true,
    });
    expect(set.spec.replicas).toBe(3);
  });

  it("is annotated with its revision and has a Progressing condition", () => {
    expect(decision.actions).toContainEqual({
      type: "annotate",
      annotations: { "deployment.kubernetes.io/revision": "1" },
    });
    const words = decision.status.conditions!.map((one) => [one.type, one.status, one.reason, one.message]);
    expect(words).toEqual([
      ["Available", "False", "MinimumReplicasUnavailable", "Deployment does not have minimum availability."],
      ["Progressing", "True", "NewReplicaSetCreated", `Created new replica set "${set.metadata.name}"`],
    ]);
    expect(decision.requeueAfterMs).toBe(601_000);
  });

  it("uses another name after a collision", () => {
    const collided = { ...deployment(), status: { collisionCount: 1 } };
    expect(first(collided).metadata.name).not.toBe(set.metadata.name);
  });
});

describe("a complete Deployment", () => {
  const d = deployment();
  const set = stored(first(d), { available: 3 });
  const withRevision = { ...d, metadata: { ...d.metadata, annotations: { "deployment.kubernetes.io/revision": "1" } } };

  it("changes nothing and has the conditions that kubectl rollout status reads", () => {
    const { actions, status, requeueAfterMs } = decide(withRevision, [set]);
    expect(actions).toEqual([]);
    expect(requeueAfterMs).toBeUndefined();
    expect(status).toMatchObject({
      observedGeneration: 1,
      replicas: 3,
      updatedReplicas: 3,
      readyReplicas: 3,
      availableReplicas: 3,
    });
    expect(status.unavailableReplicas).toBeUndefined();
    expect(status.conditions!.map((one) => `${one.type}=${one.status} ${one.reason}`)).toEqual([
      "Available=True MinimumReplicasAvailable",
      "Progressing=True NewReplicaSetAvailable",
    ]);
    expect(status.conditions![1]!.message).toBe(`ReplicaSet "${set.metadata.name}" has successfully progressed.`);
    const again = decide({ ...withRevision, status }, [set], [], NOW + 60_000);
    expect(again.status).toEqual(status);
  });

  it("ignores defaults and empty values in the template", () => {
    const same = deployment();
    same.spec.template.spec = { ...same.spec.template.spec, securityContext: {}, volumes: [] };
    expect(createdOrNone(decide(same, [set]))).toBeUndefined();
  });

  it("scales its ReplicaSet when spec.replicas changes", () => {
    const scaled = { ...withRevision, spec: { ...d.spec, replicas: 5 } };
    const decision = decide(scaled, [set]);
    expect(sizes(decision)).toEqual({ [set.metadata.name]: 5 });
    const [update] = decision.actions;
    if (update?.type !== "update") throw new Error("expected an update");
    expect(update.replicaSet.metadata.annotations!["deployment.kubernetes.io/desired-replicas"]).toBe("5");
  });
});

function createdOrNone(decision: DeploymentDecision): ReplicaSet | undefined {
  const create = decision.actions.find((action) => action.type === "create");
  return create?.type === "create" ? create.replicaSet : undefined;
}

describe("a rolling update", () => {
  const old = stored(first(deployment()), { available: 3 });
  const next = deployment({}, "web:2");

  it("adds the surge first, then removes an old pod for each available new one", () => {
    const step1 = decide(next, [old]);
    const created = createdBy(step1);
    expect(created.metadata.annotations!["deployment.kubernetes.io/revision"]).toBe("2");
    expect(sizes(step1)).toEqual({ [created.metadata.name]: 1 });
    const starting = stored(created, { available: 0, at: "2026-11-22T10:00:00Z" });
    expect(sizes(decide(next, [old, starting]))).toEqual({});
    const running = stored(created, { available: 1, at: "2026-11-22T10:00:00Z" });
    expect(sizes(decide(next, [old, running]))).toEqual({ [old.metadata.name]: 2 });
  });

  it("continues with a newer template, and removes the unavailable pods of the previous one first", () => {
    const middle = stored(createdBy(decide(next, [old])), { available: 0, at: "2026-11-22T10:00:00Z" });
    const newest = deployment({ strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } } }, "web:3");
    expect(sizes(decide(newest, [old, middle]))).toMatchObject({ [middle.metadata.name]: 0 });
    const cleaned = stored(middle, { replicas: 0 });
    expect(Object.values(sizes(decide(newest, [old, cleaned])))).toEqual([1]);
  });

  it("ignores a status that is older than the spec", () => {
    const shrunk = { ...old, spec: { ...old.spec, replicas: 2 } };
    const created = createdBy(decide(next, [old]));
    const growing = stored(created, { replicas: 2, available: 1, at: "2026-11-22T10:00:00Z" });
    expect(sizes(decide(next, [shrunk, growing]))).toEqual({});
  });

  it("removes unavailable old pods immediately", () => {
    const broken = stored(first(deployment({ replicas: 4 })), { replicas: 4, available: 2 });
    const d = deployment({ replicas: 4, strategy: { rollingUpdate: { maxSurge: 0, maxUnavailable: 2 } } }, "web:2");
    const sizesNow = sizes(decide({ ...d, status: {} }, [broken]));
    expect(sizesNow[broken.metadata.name]).toBe(2);
  });

  it("reuses the earlier ReplicaSet on a rollback, with a new revision and a history", () => {
    const created = createdBy(decide(next, [old]));
    const current = stored(created, { replicas: 3, at: "2026-11-22T10:00:00Z" });
    const empty = stored(old, { replicas: 0 });
    const decision = decide(deployment(), [empty, current]);
    const update = decision.actions.find((one) => one.type === "update" && one.before === empty);
    if (update?.type !== "update") throw new Error("expected an update");
    expect(update.replicaSet.spec.replicas).toBe(1);
    expect(update.replicaSet.metadata.annotations).toMatchObject({
      "deployment.kubernetes.io/revision": "3",
      "deployment.kubernetes.io/revision-history": "1",
    });
  });

  it("scales proportionally during the update", () => {
    const d10 = deployment({ replicas: 10 });
    const v1 = stored(first(d10), { replicas: 8 });
    const to20 = deployment({ replicas: 20 }, "web:2");
    const v2 = stored(createdBy(decide(deployment({ replicas: 10 }, "web:2"), [v1])), {
      replicas: 5,
      at: "2026-11-22T10:00:00Z",
    });
    const result = sizes(decide(to20, [v1, v2]));
    expect(result).toEqual({ [v1.metadata.name]: 15, [v2.metadata.name]: 10 });
  });

  it("does not progress while paused, but still scales", () => {
    const paused = decide({ ...next, spec: { ...next.spec, paused: true } }, [old]);
    expect(paused.actions).toEqual([]);
    expect(paused.status.conditions).toContainEqual(
      expect.objectContaining({ type: "Progressing", status: "Unknown", reason: "DeploymentPaused" }),
    );
    const scaled = decide({ ...next, spec: { ...next.spec, paused: true, replicas: 4 } }, [old]);
    expect(sizes(scaled)).toEqual({ [old.metadata.name]: 4 });
  });

  it("restarts the progress deadline when it is resumed", () => {
    const sets = [old, stored(createdBy(decide(next, [old])), { available: 0 })];
    const { status } = decide({ ...next, spec: { ...next.spec, paused: true } }, sets);
    const resumed = decide({ ...next, status }, sets, [], NOW + 3_600_000);
    expect(resumed.status.conditions).toContainEqual(expect.objectContaining({ reason: "DeploymentResumed" }));
    expect(resumed.requeueAfterMs).toBe(601_000);
  });

  it("reports an exceeded progress deadline until it progresses", () => {
    const created = stored(createdBy(decide(next, [old])), { available: 0, at: "2026-11-22T10:00:00Z" });
    const started = decide(next, [old, created]).status;
    const late = decide({ ...next, status: started }, [old, created], [], NOW + 602_000);
    expect(late.status.conditions).toContainEqual(
      expect.objectContaining({ type: "Progressing", status: "False", reason: "ProgressDeadlineExceeded" }),
    );
    const later = decide({ ...next, status: late.status }, [old, created], [], NOW + 700_000);
    expect(later.status).toEqual(late.status);
  });

  it("deletes old ReplicaSets beyond the history limit once complete", () => {
    const d = deployment({ revisionHistoryLimit: 1 }, "web:3");
    const olds = ["web:1", "web:2"].map((image, i) => {
      const set = stored(first(deployment({}, image)), { replicas: 0 });
      set.metadata.annotations = { "deployment.kubernetes.io/revision": String(i + 1) };
      return set;
    });
    const current = stored(first(d), { replicas: 3 });
    current.metadata.annotations!["deployment.kubernetes.io/revision"] = "3";
    const deleted = decide(d, [...olds, current]).actions.filter((one) => one.type === "delete");
    expect(deleted).toEqual([{ type: "delete", replicaSet: olds[0] }]);
  });
});

describe("Recreate", () => {
  const old = stored(first(deployment()), { available: 3 });
  const next = deployment({ strategy: { type: "Recreate" } }, "web:2");
  const pod = (phase: string): Pod => ({ metadata: { name: "p" }, spec: { containers: [] }, status: { phase } });

  it("creates the new ReplicaSet once the last old pod has finished", () => {
    expect(sizes(decide(next, [old]))).toEqual({ [old.metadata.name]: 0 });
    const empty = stored(old, { replicas: 0 });
    expect(decide(next, [empty], [pod("Running")]).actions).toEqual([]);
    expect(createdBy(decide(next, [empty], [pod("Failed")])).spec.replicas).toBe(3);
  });

  it("returns from an unfinished rolling update that had more replicas", () => {
    const failed = stored(createdBy(decide(deployment({}, "web:2"), [old])), { available: 0 });
    const back = deployment({ replicas: 1, strategy: { type: "Recreate" } });
    expect(sizes(decide(back, [old, failed]))).toEqual({ [failed.metadata.name]: 0 });
    expect(sizes(decide(back, [old, stored(failed, { replicas: 0 })]))).toEqual({ [old.metadata.name]: 1 });
  });
});

describe("ownership", () => {
  it("adopts matching orphans first, releases sets that no longer match, ignores sets of other owners", () => {
    const own = stored(first(deployment()));
    const orphan = { ...own, metadata: { ...own.metadata, ownerReferences: [] } };
    expect(decide(deployment(), [orphan]).actions).toEqual([{ type: "adopt", replicaSet: orphan }]);
    const unmatched = { ...own, metadata: { ...own.metadata, labels: { app: "other" } } };
    expect(decide(deployment(), [unmatched]).actions).toEqual([{ type: "release", replicaSet: unmatched }]);
    const theirs = structuredClone(own);
    theirs.metadata.ownerReferences![0]!.uid = "someone-else";
    expect(createdOrNone(decide(deployment(), [theirs]))).toBeDefined();
  });

  it("changes nothing while it is terminating", () => {
    const d = deployment();
    d.metadata.deletionTimestamp = "2026-11-22T10:00:00Z";
    expect(decide(d, [stored(first(deployment()), { replicas: 1 })]).actions).toEqual([]);
  });
});

describe("rollingLimits", () => {
  it.each([
    [3, undefined, undefined, 1, 0],
    [10, "25%", "25%", 3, 2],
    [4, 0, 0, 0, 1],
    [10, "0%", "0%", 0, 1],
    [2, 1, 5, 1, 2],
    [0, "25%", "25%", 0, 0],
  ])("%i replicas, surge %s, unavailable %s: %i and %i", (replicas, surge, unavailable, maxSurge, maxUnavailable) => {
    const rollingUpdate = {
      ...(surge === undefined ? {} : { maxSurge: surge }),
      ...(unavailable === undefined ? {} : { maxUnavailable: unavailable }),
    };
    expect(rollingLimits(deployment({ replicas, strategy: { type: "RollingUpdate", rollingUpdate } }))).toEqual({
      maxSurge,
      maxUnavailable,
    });
  });
});

it("continues revision numbers beyond 2^53", () => {
  const old = stored(first(deployment()));
  old.metadata.annotations = { "deployment.kubernetes.io/revision": "3546343826724305832" };
  const { annotations } = createdBy(decide(deployment({}, "web:2"), [old])).metadata;
  expect(annotations).toMatchObject({ "deployment.kubernetes.io/revision": "3546343826724305833" });
});

it.each([
  ["rolls back only once if the previous template fails as well", {}, [deployment().spec.template]],
  ["leaves the rollback of a project to its controller", { [MANIFEST_SERVICE]: "web" }, []],
])("%s", (_, annotations, expected) => {
  let current = deployment({}, "web:2");
  current.metadata.annotations = { ...annotations, [AUTO_ROLLBACK]: "true" };
  let sets = [deployment(), current].map((one) => stored(first(one), { replicas: 2, available: 0 }));
  const restored: unknown[] = [];
  for (let hour = 0; hour < 12; hour++) {
    const { actions, status } = decide(current, sets, [], NOW + hour * 3_600_000);
    current = { ...current, status };
    for (const action of actions) {
      if (action.type === "update") sets = sets.map((set) => (set === action.before ? action.replicaSet : set));
      if (action.type !== "rollback") continue;
      current = rolledBack(current, action.target);
      restored.push(current.spec.template);
    }
  }
  expect(restored).toEqual(expected);
  expect(current.status?.conditions?.at(-1)?.reason).toBe("ProgressDeadlineExceeded");
});

describe("a rolling update on a full node", () => {
  const ready: Pod = { metadata: { name: "ready" }, spec: { containers: [] } };
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }] as const;
  const waiting: Pod = { ...ready, status: { conditions: [...conditions] } };

  /** Returns the new size of the old set, of which three pods serve, while no new pod is available. */
  function oldSize(annotations: Record<string, string>, size: number, replicas: number): number | undefined {
    const version = (image: string, count: number): Deployment => {
      const strategy = { rollingUpdate: { maxSurge: "50%", maxUnavailable: 0 } };
      const one = deployment({ replicas: count, strategy }, image);
      one.spec.template.metadata!.annotations = annotations;
      return one;
    };
    const old = stored(first(version("web:1", 12)), { replicas: size, available: 3 });
    const next = stored(first(version("web:2", 12)), { replicas: Math.min(12, 18 - size), available: 0 });
    const pods = Array.from({ length: size }, (_, i) => (i < 3 ? ready : waiting));
    return sizes(decide(version("web:2", replicas), [old, next], pods))[old.metadata.name] ?? size;
  }

  it("drops the old pods of a compose service that have no room", () => {
    expect(oldSize({ [WARM_UP_SECONDS]: "6" }, 12, 12)).toBe(3);
    expect(oldSize({}, 12, 12)).toBe(12);
  });

  it("keeps the serving pods of a compose service that is scaled down meanwhile", () => {
    expect(oldSize({ [WARM_UP_SECONDS]: "6" }, 3, 4)).toBe(3);
    expect(oldSize({}, 3, 4)).toBe(2);
  });
});

describe("a compose service whose new pods all start at once", () => {
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }] as const;
  const waiting: Pod = { metadata: { name: "p" }, spec: { containers: [] }, status: { conditions: [...conditions] } };

  function version(number: number, maxSurge: number | string): Deployment {
    const one = deployment(
      { replicas: 4, strategy: { rollingUpdate: { maxSurge, maxUnavailable: 0 } } },
      `web:${number}`,
    );
    one.spec.template.metadata!.annotations = { [WARM_UP_SECONDS]: "6" };
    return one;
  }

  /** Each set is given as REPLICAS/AVAILABLE, the oldest first. Returns their next sizes. */
  function next(given: string, { maxSurge = "100%", pods = [] as Pod[], isRejected = false } = {}): string {
    const sets = given.split(" ").map((text, i) => {
      const [replicas = 0, available = 0] = text.split("/").map(Number);
      return stored(first(version(i, maxSurge)), { replicas, available, at: `2026-11-22T09:0${i}:00Z` });
    });
    if (isRejected) sets.at(-1)!.status!.conditions = [{ type: "ReplicaFailure", status: "True" }];
    const podsOf = (set: ReplicaSet): Pod[] => (set === sets.at(-1) ? pods : []);
    const changed = sizes(
      decideDeployment({ deployment: version(sets.length - 1, maxSurge), replicaSets: sets, podsOf }, NOW),
    );
    return sets.map(({ metadata, spec }) => changed[metadata.name] ?? spec.replicas).join(" ");
  }

  it("keeps all old pods until all new ones are available", () => {
    expect([next("4/4 4/3"), next("4/4 4/4")]).toEqual(["4 4", "0 4"]);
  });

  it("takes the room for a further version from the one that has no visitors", () => {
    expect(next("4/4 4/2 0/0")).toBe("4 0 0");
  });

  it("replaces its pods in steps without room, without quota, or with a lower parallelism", () => {
    expect(next("4/4 4/2", { pods: [waiting] })).toBe("2 4");
    expect(next("4/4 4/2", { isRejected: true })).toBe("2 4");
    expect(next("4/4 2/2", { maxSurge: "50%" })).toBe("2 2");
  });
});
