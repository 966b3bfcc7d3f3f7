/** Goal: a copy starts only from complete backups, and its removal touches nothing else. Method: examples. */
import {
  type KubeObject,
  NAMESPACES,
  type NetworkPolicy,
  type Node,
  PERSISTENTVOLUMES,
  PROJECTCLONES,
  type PersistentVolume,
  type Project,
  type ProjectBackup,
  type ProjectClone,
  type ProjectRevision,
  type Resource,
  formatTime,
  podSpecOf,
} from "@trireme/api";
import {
  COPY_MARK,
  READ_ONLY_FOLDER,
  RESTORE_SOURCE,
  USED_BYTES,
  VOLUME_ANNOTATIONS,
  type VolumeSnapshot,
  copyMarkFor,
  verificationText,
  withCopies,
} from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { CloneController } from "./controller.ts";
import { type Observed, decideClone, inPhase } from "./decide.ts";
import { isolationPolicy, neededBy, versionFor, withPolicies } from "./objects.ts";
import type { Bound } from "../../shared/claims.ts";
import { originOf, planCopy } from "./plan.ts";
import { type Scheduling, nextVerification } from "./schedule.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");
const HOUR = 3_600_000;
const DAY = 86_400_000;
const ago = (ms: number): string => formatTime(NOW - ms);

function cloneOf(spec = {}, status?: ProjectClone["status"], uid = "c1", ageMs = 0): ProjectClone {
  const metadata = { namespace: "blog", name: "copy", uid, creationTimestamp: ago(ageMs) };
  return { metadata, spec: { ttlSeconds: 3600, ...spec }, ...(status && { status }) };
}

const marked = (name: string, clone: ProjectClone, more = {}): KubeObject => ({
  metadata: { name, uid: `uid-${name}`, annotations: { [COPY_MARK]: JSON.stringify(copyMarkFor(clone)) } },
  ...more,
});

function bound(annotations: Record<string, string>, claim = {}, spec = {}): Bound {
  const provisioned = { "pv.kubernetes.io/provisioned-by": "trireme.dev/local-path" };
  const metadata = {
    name: "v",
    labels: { "kubernetes.io/hostname": "n1" },
    annotations: { ...provisioned, ...annotations },
  };
  const volume = { metadata, spec: { claimRef: { namespace: "blog" }, ...spec }, status: { phase: "Bound" } };
  return { claim: { metadata: { name: "c" }, spec: {}, ...claim }, volume };
}

function listing(snapshots: VolumeSnapshot[], annotations = {}): Bound {
  const { claim, volume } = bound(annotations);
  return { claim, volume: withCopies(volume!, { snapshots }) };
}

const saved = (...hours: number[]): Bound =>
  listing(hours.map((hour) => ({ id: `s${hour}`, at: NOW - hour * HOUR, bytes: 100 })));

describe("the plan", () => {
  const nodes = [{ metadata: { name: "n1" }, status: { conditions: [{ type: "Ready", status: "True" }] } } as Node];
  const revisionOf = (revision: number, hours: number) =>
    ({ revision, time: ago(hours * HOUR), outcome: "good" }) as ProjectRevision;

  /** A claim whose name begins with `other` belongs to a second service. */
  function plan(claims: Record<string, Bound>, spec = {}, origin = {}) {
    const objects = [...Map.groupBy(Object.keys(claims), (name) => name.startsWith("other")).values()].map((names) => {
      const volumes = names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
      return { kind: "StatefulSet", metadata: { name: "db" }, spec: { template: { spec: { volumes } } } };
    });
    const state = { objects, claims: new Map(Object.entries(claims)), nodes, hasBackups: true, now: NOW };
    const result = planCopy({ clone: cloneOf(spec), origin: { revision: revisionOf(1, 9), ...origin }, ...state });
    if (!("phase" in result)) return [...result.volumes.map(({ snapshot }) => snapshot), ...result.notes];
    return [`${result.phase}: ${result.message}`, result.fix ?? []].flat().join("\n");
  }

  it("takes one instant for all services, and notes if it must mix them", () => {
    expect(plan({ a: saved(1, 3), other: saved(2, 3) })).toEqual(["s3", "s3"]);
    expect(plan({ a: saved(1, 3), other: saved(1, 3) }, {}, { time: ago(3 * HOUR) })).toEqual(["s3", "s3"]);
    expect(plan({ a: saved(1), other: saved(2) })).toEqual(["s1", "s2", expect.stringContaining("mixes data")]);
  });

  it("takes the revision that ran during the backup, and notes if that is gone", () => {
    const backup = (hours: number, revision: number, phase = "Succeeded") =>
      ({ status: { phase, revision, time: ago(hours * HOUR) } }) as ProjectBackup;
    const backups = [backup(7, 1), backup(3, 2), backup(1, 3, "Failed")];
    const origin = (spec = {}) => originOf(cloneOf(spec), backups, [revisionOf(2, 5), revisionOf(3, 2)], NOW)!;
    expect([origin().revision.revision, plan({ a: saved(1, 3, 7) }, {}, origin())]).toEqual([2, ["s3"]]);
    const early = { at: ago(4 * HOUR) };
    const note = expect.stringContaining("revision 3 runs on older data");
    expect(plan({ a: saved(1, 3, 7) }, early, origin(early))).toEqual(["s7", note]);
  });

  it("does not take a later revision for that of the backup, since the numbers start again after `tri down`", () => {
    const backups = [{ status: { phase: "Succeeded", revision: 1, time: ago(3 * HOUR) } } as ProjectBackup];
    const origin = originOf(cloneOf({}), backups, [revisionOf(1, 2), revisionOf(2, 1)], NOW)!;
    expect(plan({ a: saved(3) }, {}, origin)).toEqual(["s3", expect.stringContaining("revision 2 runs on older data")]);
  });

  it("starts a volume that is excluded from backups empty", () => {
    const excluded = bound({ "pv.kubernetes.io/provisioned-by": "" }, {}, { hostPath: { path: "/cache" } });
    expect(plan({ a: saved(1), b: excluded })).toEqual(["s1", undefined, expect.stringContaining("starts empty")]);
  });

  it("takes the newest instant that all volumes of a service have, before `at`", () => {
    expect(plan({ a: saved(1, 2, 3), b: saved(2, 3) })).toEqual(["s2", "s2"]);
    expect(plan({ a: saved(1, 2, 3), b: saved(2, 3) }, { at: ago(2.5 * HOUR) })).toEqual(["s3", "s3"]);
    expect(plan({ a: saved(1), b: saved(2) })).toContain("no backup of one instant");
    expect(plan({ a: saved(1) }, { at: ago(DAY) })).toContain("its oldest is of");
  });

  it("refuses a volume without a backup, and shares a read-only folder", () => {
    expect(plan({ a: saved(1), b: saved() })).toMatch(/^Refused: volume b has no backup\n.*tri backup now blog/);
    const folder = bound({ [READ_ONLY_FOLDER]: "true" }, {}, { hostPath: { path: "/etc/app" } });
    expect(plan({ a: folder, b: saved(1) })).toEqual([undefined, "s1"]);
  });

  it("verifies no empty backup", () => {
    const empty = [{ id: "s", at: NOW - HOUR, bytes: 0 }];
    expect(plan({ a: listing(empty, { [USED_BYTES]: "50000000" }) }, { verify: true })).toMatch(/^Failed: .*is empty/);
    expect(plan({ a: listing(empty) }, { verify: true })).toMatch(/^Refused: .*no data/);
  });
});

describe("the steps", () => {
  const restoring = {
    phase: "Restoring",
    startTime: ago(0),
    namespaceUID: "uid-copy",
    volumes: [{ name: "a", snapshot: "s1" }],
  };
  function step(clone: ProjectClone, state: Partial<Observed> = {}): string {
    const empty = {
      volumes: [],
      claims: new Map(),
      project: undefined,
      siblings: [],
      copies: [],
      maxCopies: 1,
      now: NOW,
    };
    const { actions, status } = decideClone({
      source: "blog",
      clone,
      namespace: marked("copy", clone),
      cutoff: (ms) => (state.now ?? NOW) - ms,
      ...empty,
      ...state,
    });
    return [...actions.map((one) => ("from" in one ? `grant ${one.from}` : one.type)), status?.phase ?? []]
      .flat()
      .join();
  }

  it("releases only once each volume is filled and has lost its grant", () => {
    const at = (annotations: Record<string, string>, phase?: string): string => {
      const status = phase && { data: { progress: { id: "copy", phase, message: "text" } } };
      return step(cloneOf({}, restoring), { claims: new Map([["a", bound(annotations, { status })]]) });
    };
    const granted = { [RESTORE_SOURCE]: "blog/a" };
    expect(step(cloneOf({}, restoring))).toBe("createClaim");
    const steps = [
      at({}),
      at(granted),
      at(granted, "Preparing"),
      at(granted, "Done"),
      at({}, "Done"),
      at(granted, "Failed"),
    ];
    expect(steps).toEqual(["grant blog/a", "restore", "", "grant null", "release,Starting", "Failed"]);
  });

  it("refuses a namespace of someone else, and a copy beyond the limit", () => {
    expect(step(cloneOf({}, restoring), { namespace: { metadata: { name: "copy" } } })).toBe("deleteClone");
    expect(step(cloneOf(), { namespace: { metadata: { name: "copy" } } })).toBe("Refused");
    const siblings = [cloneOf({}, undefined, "c0"), cloneOf({}, undefined, "c2")];
    expect(step(cloneOf(), { namespace: undefined, siblings })).toBe("Refused");
    expect(step(cloneOf(), { namespace: undefined, siblings: siblings.slice(1) })).toBe("plan");
  });

  it("deletes a verification that a wrong clock has dated in the future", () => {
    const clone = cloneOf({ verify: true }, { phase: "Verified", completionTime: "2027-01-01T10:00:00Z" });
    expect(step(clone, { namespace: undefined, siblings: [clone] })).toBe("deleteClone");
  });

  it("counts a copy until its namespace is gone, which a finalizer of a tenant can delay forever", () => {
    const copies = [marked("old", cloneOf({}, undefined, "c0"))];
    expect(step(cloneOf(), { namespace: undefined, copies })).toBe("Pending");
    expect(step(cloneOf(), { namespace: undefined, copies, maxCopies: 2 })).toBe("plan");
    const siblings = [cloneOf({}, undefined, "c0")];
    expect(step(cloneOf(), { namespace: undefined, copies, siblings, maxCopies: 2 })).toBe("plan");
  });

  it("checks a verification only after a successful release, and draws no conclusion from any other end", () => {
    const status = { ...restoring, phase: "Starting", conditions: [{ type: "Restored", status: "True" }] };
    const clone = cloneOf({ verify: true }, status as ProjectClone["status"]);
    const after = (phase: string): Partial<Observed> => {
      const finished = { observedGeneration: 1, phase, conditions: [{ type: "Finished", status: "True" }] };
      return { project: { metadata: { name: "copy", generation: 1 }, spec: {}, status: finished } as Project };
    };
    const steps = [
      step(clone),
      step(clone, after("Succeeded")),
      step(clone, after("Failed")),
      step(clone, { now: NOW + DAY }),
    ];
    expect(steps).toEqual(["Starting", "check", "Inconclusive", "Inconclusive"]);
  });

  it("fails a verification whose snapshot cannot be read, but not one whose holder is down", () => {
    const after = (reason: string): string => {
      const progress = { id: "copy", phase: "Failed", message: "text", reason };
      const claims = new Map([["a", bound({}, { status: { data: { progress } } })]]);
      return step(cloneOf({ verify: true }, restoring), { claims });
    };
    expect(["ResticFailed", "HolderUnavailable"].map(after)).toEqual(["Failed", "Inconclusive"]);
  });

  it("keeps a failed verification after an inconclusive one", () => {
    const ended = (phase: string, ms: number) => cloneOf({ verify: true }, { phase, completionTime: ago(ms) }, phase);
    const siblings = [ended("Failed", DAY), ended("Inconclusive", HOUR)];
    expect(siblings.map((one) => step(one, { namespace: undefined, siblings }))).toEqual(["", ""]);
  });
});

describe("the removal", () => {
  async function left(clone: ProjectClone | undefined, namespace: KubeObject, volumes: KubeObject[] = [], uid = "") {
    const cluster = new FakeCluster();
    const controller = new CloneController(cluster.context);
    if (clone) cluster.put(PROJECTCLONES as Resource, clone);
    cluster.put(NAMESPACES as Resource, namespace);
    for (const volume of volumes) cluster.put(PERSISTENTVOLUMES as Resource, volume);
    cluster.deliver();
    if (uid !== "") {
      cluster.remove(PERSISTENTVOLUMES as Resource, "", "a");
      cluster.put(PERSISTENTVOLUMES as Resource, { metadata: { name: "a", uid } });
    }
    for (let i = 0; i < 2; i++) await controller.reconcile("blog/copy");
    return ["namespaces", "persistentvolumes"].flatMap((kind) =>
      cluster.list(kind).map(({ metadata }) => metadata.name),
    );
  }
  const volume = (name: string, phase: string): KubeObject => marked(name, cloneOf(), { spec: {}, status: { phase } });

  it("follows the deletion, the expiry or the end of a verification", async () => {
    for (const clone of [
      undefined,
      cloneOf({}, undefined, "c1", DAY),
      cloneOf({ verify: true }, { completionTime: ago(0) }),
    ])
      expect(await left(clone, marked("copy", cloneOf()), [volume("a", "Released"), volume("b", "Bound")])).toEqual([
        "b",
      ]);
  });

  it("spares a live copy", async () => {
    const clone = cloneOf({}, inPhase(cloneOf({}, inPhase(cloneOf(), "Starting", "", NOW)), "Failed", "", NOW));
    expect(await left(clone, marked("copy", clone), [volume("a", "Released")])).toEqual(["copy", "a"]);
  });

  it("spares a namespace that it has not created, and the copy of another project", async () => {
    expect(await left(undefined, { metadata: { name: "copy" } })).toEqual(["copy"]);
    const other = { ...cloneOf(), metadata: { name: "copy", namespace: "shop", uid: "c9" } };
    expect(await left(undefined, marked("copy", other))).toEqual(["copy"]);
  });

  it("spares a volume that has replaced its own", async () => {
    expect(await left(undefined, marked("copy", cloneOf()), [volume("a", "Released")], "new")).toEqual(["a"]);
  });
});

it("renames a version, and copies no Secret that it does not need", () => {
  const labels = { "app.kubernetes.io/part-of": "blog", "app.kubernetes.io/name": "blog" };
  const containers = [{ name: "blog", image: "blog.trireme.local/web:1", envFrom: [{ secretRef: { name: "used" } }] }];
  const objects = [
    { kind: "Deployment", metadata: { name: "blog", labels }, spec: { template: { spec: { containers } } } },
    { kind: "Ingress", metadata: { name: "web" }, spec: { tls: [{ secretName: "web-tls" }] } },
  ];
  const version = { name: "blog", objects, inactive: [] };
  expect(versionFor(copyMarkFor(cloneOf({ verify: true })), version, []).version.objects).toMatchObject([
    {
      metadata: { name: "blog", namespace: "copy", labels: { ...labels, "app.kubernetes.io/part-of": "copy" } },
      spec: { template: { spec: { containers: [{ name: "blog", image: "copy.trireme.local/web:1" }] } } },
    },
  ]);
  const secrets = ["used", "web-tls", "webhook"].map((name) => ({ metadata: { name } }));
  expect(neededBy(version, "Secret", secrets)).toEqual([{ metadata: { name: "used" } }]);
});

it("mounts a single file from the volume that it is restored into", () => {
  const names = ["written", "shared", "excluded"];
  const claims = names.map((name) => {
    const annotations = { [VOLUME_ANNOTATIONS.source]: "file:./a.conf", [VOLUME_ANNOTATIONS.folder]: "/blog/a.conf" };
    return { kind: "PersistentVolumeClaim", metadata: { name, annotations }, spec: {} };
  });
  const spec = {
    containers: [{ name: "c", volumeMounts: names.map((name) => ({ name, mountPath: `/${name}` })) }],
    volumes: names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  };
  const objects = [{ kind: "Deployment", metadata: { name: "web" }, spec: { template: { spec } } }, ...claims];
  const volumes = [{ name: "written", snapshot: "s", node: "n" }, { name: "shared" }, { name: "excluded", node: "n" }];
  const { version } = versionFor(copyMarkFor(cloneOf()), { name: "blog", objects, inactive: [] }, volumes);
  expect(podSpecOf(version.objects[0]!)!.containers[0]!.volumeMounts).toEqual([
    { name: "written", mountPath: "/written", subPath: "a.conf" },
    { name: "shared", mountPath: "/shared" },
  ]);
});

it("guards a copy with the policies that its project has now, and a verification against all", () => {
  const policy = (name: string, app: string, ingress: object[]) =>
    ({
      kind: "NetworkPolicy",
      metadata: { name },
      spec: { podSelector: { matchLabels: { app } }, policyTypes: ["Ingress"], ingress },
    }) as NetworkPolicy;
  const objects = ["db", "web", "old"].flatMap((app) => [
    { kind: "Deployment", metadata: { name: app }, spec: { template: { metadata: { labels: { app } }, spec: {} } } },
    policy(app, app, [{}]),
  ]);
  const live = [policy("own", "db", []), policy("web", "web", [])];
  const { others, version } = withPolicies({ name: "blog", objects, inactive: [] }, live);
  expect(others).toMatchObject([live[0]]);
  expect(version.objects.filter(({ kind }) => kind === "NetworkPolicy")).toEqual([live[1], policy("old", "old", [{}])]);
  const { spec } = isolationPolicy(copyMarkFor(cloneOf({ verify: true, allow: ["egress"] })))!;
  expect(spec).toEqual({ podSelector: {}, policyTypes: ["Ingress"], ingress: [{ from: [{ podSelector: {} }] }] });
});

it("finds the Secrets of a large version in linear time", () => {
  const objects = [{ kind: "ConfigMap", metadata: { name: "big" }, data: { text: "a".repeat(2 ** 23) } }];
  const secrets = Array.from({ length: 20_000 }, (_, i) => ({ metadata: { name: `${i}${"a".repeat(200)}` } }));
  const start = process.threadCpuUsage();
  expect(neededBy({ name: "blog", objects, inactive: [] }, "Secret", secrets)).toEqual([]);
  expect(process.threadCpuUsage(start).user / 1000).toBeLessThan(500);
});

it("schedules a verification once it is due, alone, and where there is memory, also on 2 GB with a full disk", () => {
  const project = (ageMs: number): Project => ({ metadata: { name: "blog", creationTimestamp: ago(ageMs) }, spec: {} });
  // A server of 2 GB, in MiB, whose disk is 84 % full.
  const nodes = (ofOtherPods: number, memoryBytes: number) => {
    const pods = { "blog/db": { memoryBytes: 350 }, "shop/db": { memoryBytes: ofOtherPods } };
    const sample = { memoryBytes, pods, disk: { usedBytes: 840, capacityBytes: 1000 } };
    return [{ name: "n1", capacity: 1960, allocatable: 910, sample }] as unknown as Scheduling["nodes"];
  };
  const done = (ageMs: number) =>
    cloneOf({ verify: true }, { phase: "Verified", completionTime: ago(ageMs) }, "c", ageMs);
  const volumes = [saved(1).volume as PersistentVolume];
  const next = (change: Partial<Scheduling>) =>
    nextVerification({
      projects: [project(30 * DAY)],
      clones: [],
      volumes,
      nodes: nodes(100, 1000),
      days: 7,
      now: NOW,
      ...change,
    });
  expect([next({}), next({ clones: [done(8 * DAY)] })]).toEqual(["blog", "blog"]);
  const running = { ...cloneOf({ verify: true }), metadata: { name: "other", namespace: "shop" } };
  for (const change of [
    { projects: [project(HOUR)] },
    { clones: [done(6 * DAY)] },
    { clones: [running, done(7 * DAY + HOUR)] },
    { volumes: [] },
    { nodes: nodes(200, 1100) },
    { nodes: nodes(100, 1500) },
  ])
    expect(next(change), JSON.stringify(change)).toBeUndefined();

  // A tenant can keep its verification from ending, and can stay the most overdue by deleting or blocking each one.
  expect(next({ clones: [running, done(8 * DAY)] })).toBe("blog");
  const both = {
    projects: [{ metadata: { name: "shop", creationTimestamp: ago(90 * DAY) }, spec: {} }, project(30 * DAY)],
    volumes: [...volumes, { ...volumes[0]!, spec: { claimRef: { namespace: "shop" } } }],
  };
  expect([NOW, NOW + HOUR / 2].map((now) => next({ ...both, now })!).toSorted()).toEqual(["blog", "shop"]);
});

it("describes the last verification", () => {
  const status = { phase: "Verified", startTime: ago(2 * DAY + 41_000), completionTime: ago(2 * DAY) };
  const clones = [cloneOf({ verify: true }, status), cloneOf({ verify: true }, { phase: "Restoring" })];
  expect(verificationText(clones, NOW)).toBe("restored successfully 2 days ago, in 41 s");
  clones.push(cloneOf({ verify: true }, { phase: "Failed", message: "no\nmore", completionTime: ago(HOUR) }));
  expect(verificationText(clones, NOW)).toBe("failed to restore 1 hour ago: no");
});
