import {
  type Alert,
  HOSTNAME_LABEL,
  type KubeObject,
  type PersistentVolume,
  type ProjectBackup,
  type ProjectBackupVolume,
  type ProjectClone,
} from "@trireme/api";
import { CLUSTER_SAVED, COPY_LABEL, LOCAL_PATH_PROVISIONER, USED_BYTES, withCopies } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { START, World, at, node } from "../testing/world.ts";
import type { ClusterFacts } from "./facts.ts";
import { verdictOf } from "./verdict.ts";

const GIB = 2 ** 30;
const LOST = new Map([node("node1", "Unknown"), node("node2")]);
const cluster = (facts: Partial<ClusterFacts> = {}) => ({
  servers: [],
  disks: new Map(),
  backups: [],
  volumes: [],
  ...facts,
});
const empty = (): World => new World().run(0, { workloads: [], pods: [], routes: [] });

const snapshot = (id: string, seconds: number) => ({ id, at: Date.parse(at(seconds)) });

function volume(claim: string, savedAt: number): PersistentVolume {
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
  return {
    metadata: { name: claim, annotations, labels: { [HOSTNAME_LABEL]: "node1" } },
    spec: { claimRef: { namespace: "blog", name: claim }, nodeAffinity: {} },
    status: { phase: "Bound", data: { copies: { snapshots: [snapshot("abc", savedAt)] } } },
  };
}

function attempt(revision: number, outcome: Partial<ProjectBackupVolume>): ProjectBackup {
  const metadata = { name: "b", namespace: "blog", resourceVersion: String(revision) };
  return { metadata, spec: {}, status: { phase: "Failed", volumes: [{ name: "data", ...outcome }] } };
}

describe("machines", () => {
  const servers = [{ addresses: ["10.0.0.1"], hostname: "node1", conditions: { ready: false } }];

  it("a dead machine is one cause, and is recovered only if its volumes have backups", () => {
    const world = empty().run(15, { nodes: LOST, cluster: cluster({ servers }) });
    expect(world.begun).toEqual(["node/node1", "server/node1<node/node1"]);
    expect(world.report.alerts![0]!.fix).toBe("tri why node/node1");
    world.run(0, { cluster: cluster({ volumes: [volume("data", 0)] }) });
    expect(world.report.alerts).toMatchObject([
      {
        reason: expect.stringMatching(/start it .*`tri node recover node1` discards the writes since 2026-01-01T14:02/),
        fix: "tri why node/node1",
      },
      { fix: "start node1, or run `tri doctor` on it" },
    ]);
    expect(verdictOf([world.report])).toMatchObject({ state: "Degraded", summary: "node node1 is down" });
  });

  it("a volume without a backup does not hide the recovery of the others", () => {
    const unsaved = withCopies(volume("cache", 0), { snapshots: undefined });
    const volumes = [volume("data", 0), unsaved];
    const { alerts } = empty().run(15, { nodes: LOST, cluster: cluster({ volumes }) }).report;
    expect(alerts![0]!.reason).toContain(`since ${at(0)}, and cannot restore the volumes that have no backup`);
  });

  it("a backup that is dated in the future does not understate the cost of a recovery", () => {
    const saved = withCopies(volume("data", 0), { snapshots: [snapshot("def", 86_400), snapshot("abc", 0)] });
    const { alerts } = empty().run(15, { nodes: LOST, cluster: cluster({ volumes: [saved] }) }).report;
    expect(alerts![0]!.reason).toContain(`discards the writes since ${at(0)}`);
  });

  it("a copy on the volume's own node is no reason for a recovery", () => {
    const saved = withCopies(volume("data", 0), { snapshots: [{ ...snapshot("abc", 0), holder: "node1" }] });
    const { alerts } = empty().run(15, { nodes: LOST, cluster: cluster({ volumes: [saved] }) }).report;
    expect(alerts![0]!.reason).not.toContain("recover");
  });

  it("a drained node, and the nodes of a cluster that restarts, may be down for a while", () => {
    const drained = new Map([node("node1", "Unknown", { unschedulable: true })]);
    expect(empty().run(800, { nodes: drained, cluster: cluster({ servers }) }).begun).toEqual([]);
    const restarting = empty().run(149, { nodes: LOST, cluster: cluster(), restartedAt: START });
    expect([[...restarting.begun], restarting.run(1).begun]).toEqual([[], ["node/node1"]]);
  });

  it("a disk at the limit is one alert, whose fix shows what fills it", () => {
    const free = (gib: number) => {
      return {
        cluster: cluster({ disks: new Map([["node1", { capacityBytes: 100 * GIB, usedBytes: (100 - gib) * GIB }]]) }),
      };
    };
    const world = empty().run(60, free(9));
    expect(world.begun).toEqual([]);
    for (const gib of [7, 9, 7, 20]) world.run(60, free(gib));
    expect([world.begun, world.report.alerts]).toEqual([["disk/node1"], []]);
    expect(world.run(600, free(1)).report.alerts).toMatchObject([{ fix: "tri top nodes node1 --disk" }]);
  });
});

describe("backups", () => {
  const data = { "backup.repository": "/backups", "backup.schedule": "0 * * * *" };
  const settings = { metadata: { name: "settings", annotations: { [CLUSTER_SAVED]: at(0) } }, data };
  const alert = (id: string) => ({ clusterAlerts: [{ id } as Alert] });

  it("are late only while they are on, and then because of a lost node", () => {
    const volumes = [volume("data", -3 * 3600), volume("fresh", -60)];
    expect(empty().run(60, { volumes }).begun).toEqual([]);
    expect(empty().run(20, { volumes, settings }).begun).toEqual(["backup/data"]);
    const lost = empty().run(20, { volumes, settings, nodes: LOST, ...alert("node/node1") });
    expect(lost.begun).toEqual(["backup/data<node/node1"]);
    expect(lost.report.alerts).toMatchObject([{ fix: "tri why node/node1" }]);
  });

  it("need a repository if no node can hold a copy", () => {
    const facts = { settings, backups: [attempt(1, { message: "alone", reason: "NoPeer" })] };
    const { alerts } = empty().run(20, { ...facts, volumes: [volume("data", 0)] }).report;
    expect(alerts).toMatchObject([{ fix: "tri backup enable REPOSITORY" }]);
  });

  const both = [volume("data", 0), volume("files", 0)];

  it("a dead repository is the cause for all volumes", () => {
    const backups = [attempt(1, { message: "/backups: unable to open repository", reason: "RepositoryUnusable" })];
    expect(empty().run(10, { settings, cluster: cluster({ backups, volumes: both }) }).begun).toEqual([
      "backups/repository",
    ]);
    const effects = empty().run(20, { settings, backups, volumes: both, ...alert("backups/repository") });
    expect(effects.begun).toEqual(["backup/data<backups/repository"]);
  });

  it("a tenant's hook cannot pose as the repository, whose alert would cover the failures of all others", () => {
    const backups = [attempt(1, { message: "/backups: unable to open repository", reason: "HookFailed" })];
    expect(empty().run(60, { settings, cluster: cluster({ backups, volumes: both }) }).begun).toEqual([]);
  });

  it("a volume's failure lasts until an attempt succeeds", () => {
    const backups = [attempt(1, { message: "no room" }), attempt(2, { message: "moving", reason: "VolumeBusy" })];
    const world = empty().run(20, { settings, backups, volumes: both });
    expect(world.report.alerts).toMatchObject([{ id: "backup/data", reason: '"no room"', fix: "tri backup now blog" }]);
    expect(world.run(60, { backups: [...backups, attempt(3, { snapshot: "abc" })] }).report.alerts).toEqual([]);
  });

  it("a failed verification lasts until a newer one succeeds, and an inconclusive one is a warning", () => {
    const clone = (phase: string, seconds: number): ProjectClone => {
      return { metadata: { name: phase }, spec: { verify: true }, status: { phase, completionTime: at(seconds) } };
    };
    const world = empty().run(0, { clones: [clone("Verified", -9), clone("Failed", 0)] });
    expect(world.run(60, { clones: [{ ...clone("Restoring", 0), status: {} }] }).report.alerts).toMatchObject([
      { fix: "tri backup verify -p blog" },
    ]);
    expect(world.run(10, { clones: [clone("Failed", 0), clone("Verified", 60)] }).report.alerts).toEqual([]);

    const unknown = clone("Inconclusive", 70);
    const alerts = (facts: object) => empty().run(0, facts).report.alerts;
    expect(alerts({ clones: [clone("Failed", 0), unknown] })).toMatchObject([{ severity: "Critical" }]);
    expect(alerts({ clones: [clone("Verified", 0), unknown] })).toMatchObject([{ severity: "Warning" }]);
  });
});

describe("scheduled jobs", () => {
  const metadata = { name: "report", namespace: "blog", creationTimestamp: at(-60) };
  const cronJob = { kind: "CronJob", metadata, spec: { schedule: "5 * * * *" } } as KubeObject;
  const run = (seconds: number, type: string) =>
    ({
      kind: "Job",
      metadata: {
        ...metadata,
        name: `report${seconds}`,
        creationTimestamp: at(seconds),
        ownerReferences: [{ apiVersion: "batch/v1", kind: "CronJob", name: "report", uid: "u", controller: true }],
      },
      status: { conditions: [{ type, status: "True", lastTransitionTime: at(seconds) }] },
    }) as KubeObject;

  it("a failed run is one alert, until a run succeeds", () => {
    const world = empty().run(60, { workloads: [cronJob, run(0, "Failed")] });
    expect([world.state, world.begun]).toEqual(["Degraded: the last run of report has failed", ["job/report"]]);
    expect(verdictOf([world.report]).problems.map(({ id }) => id)).toEqual(["job/report"]);
    expect(world.run(10, { workloads: [cronJob, run(0, "Failed"), run(60, "Complete")] }).report.alerts).toEqual([]);
  });

  it("names the exit code of a failed run", () => {
    const { metadata: ofJob } = run(0, "Failed");
    const conditions = [{ type: "Failed", status: "True", reason: "BackoffLimitExceeded" }];
    const job = { kind: "Job", metadata: { ...ofJob, uid: "j" }, status: { conditions } } as KubeObject;
    const ownerReferences = [{ apiVersion: "batch/v1", kind: "Job", name: ofJob.name, uid: "j", controller: true }];
    const status = { phase: "Failed", containerStatuses: [{ state: { terminated: { exitCode: 3 } } }] };
    const pod = { kind: "Pod", metadata: { ...metadata, ownerReferences }, spec: { containers: [] }, status };
    const { alerts } = empty().run(60, { workloads: [cronJob, job], pods: [pod as never] }).report;
    expect(alerts).toMatchObject([{ reason: '"Exited with code 3"' }]);
  });

  it("is late although its last run is dated in the future", () => {
    const workloads = [{ ...cronJob, status: { lastScheduleTime: at(40 * 86_400) } }];
    expect(empty().run(900, { workloads }).report.alerts).toMatchObject([{ type: "JobLate" }]);
  });

  it("is late five minutes after its time", () => {
    const world = empty().run(470, { workloads: [cronJob] });
    expect([world.report.alerts, world.run(30).report.alerts]).toMatchObject([[], [{ type: "JobLate" }]]);
  });
});

it("a certificate is overdue after a failed order, or after ten minutes", () => {
  const certificate = { secret: "tls", ingress: "web", hosts: ["blog.example"] };
  expect(empty().run(599, { certificates: [certificate] }).begun).toEqual([]);
  expect(empty().run(600, { certificates: [certificate] }).begun).toEqual(["certificate/tls"]);
  expect(empty().run(0, { certificates: [{ ...certificate, error: "refused" }] }).report.alerts).toMatchObject([
    { reason: '"refused"', fix: "tri why ingress/web -n blog" },
  ]);
});

it("volumes raise an alert before they exceed the disk budget, until that is raised", () => {
  const using = (gib: number): PersistentVolume[] =>
    ["data", "uploads"].map((claim) => {
      const one = volume(claim, 0);
      one.metadata.annotations![USED_BYTES] = String(gib * GIB);
      return one;
    });
  const world = empty().run(0, { diskBudget: 20 * GIB, volumes: using(8) });
  expect(world.report.alerts).toEqual([]);
  expect(world.run(0, { volumes: using(9) }).report.alerts).toMatchObject([
    { id: "budget/node1", severity: "Warning", fix: "tri user budget -p blog --disk SIZE" },
  ]);
  expect(world.run(0, { volumes: using(11) }).report.alerts).toMatchObject([{ severity: "Critical" }]);
  expect(world.run(15, { diskBudget: undefined }).report.alerts).toEqual([]);

  const stopped = new World().run(0).run(60, { diskBudget: GIB, volumes: using(1), pods: [] });
  expect(stopped.begun).toEqual(["budget/node1", "application/blog<budget/node1"]);
  expect(stopped.report.applications).toMatchObject([{ state: "Down", fix: "tri user budget -p blog --disk SIZE" }]);
});

it("counts no pod that copies a volume as an application", () => {
  const reportWith = (labels: Record<string, string>) => {
    const pods = [{ kind: "Pod", metadata: { name: "tri-import-data", labels }, spec: { containers: [] } }];
    return new World().run(0, { workloads: [], pods, routes: [] }).report;
  };
  expect(reportWith({})?.applications).toHaveLength(1);
  expect(reportWith({ [COPY_LABEL]: "import" })?.applications).toEqual([]);
});
