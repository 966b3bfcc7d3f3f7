import type { CronJob, Job, KubeObject } from "@trireme/api";
import { WARM_UP_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { type Facts, affects, incidentsOf, labelOf } from "./incidents.ts";
import { DEPLOYMENTS } from "./kinds.ts";
import { isScalable, projectsOf } from "./projects.ts";
import { lastRunOf } from "./schedule.ts";

const SINCE = "2026-01-01T12:00:00Z";
const metadata = (name: string) => ({ name, namespace: "shop", labels: { "app.kubernetes.io/part-of": "shop" } });
const OBJECTS = [
  { kind: "StatefulSet", metadata: metadata("db"), spec: { template: {} } },
  { kind: "CronJob", metadata: metadata("report"), spec: { jobTemplate: {} } },
  {
    kind: "Pod",
    metadata: { ...metadata("db-0"), ownerReferences: [{ kind: "StatefulSet", name: "db", controller: true }] },
    spec: { nodeName: "node1", containers: [] },
  },
] as unknown as KubeObject[];
const DOWN = {
  name: "shop",
  state: "Down",
  since: SINCE,
  services: [{ name: "db", kind: "StatefulSet", state: "Down" }],
};
const LOST = [{ metadata: { name: "node1" }, status: { conditions: [{ type: "Ready", status: "Unknown" }] } }];
const VOLUME = {
  metadata: { name: "pv", labels: { "kubernetes.io/hostname": "node1" } },
  spec: { nodeAffinity: {} },
  status: { phase: "Bound" },
};

/** Each alert is `id` or `id<cause`. Its texts are empty, since no decision may depend on them. */
function report(name: string, alerts: string[], applications: object[] = []) {
  const parsed = alerts.map((one) => one.split("<"));
  const common = { severity: "Warning", since: SINCE, summary: "" };
  return { metadata: { name }, applications, alerts: parsed.map(([id, cause]) => ({ ...common, id, cause })) };
}

function incidents(given: Partial<Record<keyof Facts, object[]>>) {
  const facts = { reports: [], records: [], nodes: [], volumes: [], ...given } as unknown as Facts;
  return incidentsOf({ ...facts, projects: projectsOf(OBJECTS, facts.reports, Date.parse(SINCE)) });
}

/** Returns the ids and then the buttons of each card. */
const cards = (given: Parameters<typeof incidents>[0]): string[][] =>
  incidents(given).map(({ lead, effects, actions }) => [
    lead.id,
    ...effects.map(({ id }) => id),
    ...actions.map(labelOf),
  ]);

const record = (status: object) => [{ metadata: metadata("shop"), status }];

describe("incidents", () => {
  const effects = report("shop", ["application/shop<node/node1", "backup/data<node/node1"], [DOWN]);

  it("are one for a lost node with its effects, and offer only the recovery", () => {
    const reports = [report("kube-system", ["node/node1", "server/node1<node/node1"]), effects];
    expect(cards({ reports, nodes: LOST })).toEqual([
      ["node/node1", "application/shop", "server/node1", "backup/data", "Recover node1…"],
    ]);
  });

  it.each([[[]], [["application/shop"]]])("are one before the node has an alert, with the alerts %j", (alerts) => {
    expect(cards({ reports: [report("shop", alerts, [DOWN])], nodes: LOST })).toEqual([
      ["node/node1", "application/shop", "Recover node1…"],
    ]);
  });

  it("are one for a user who cannot see the node", () => {
    expect(cards({ reports: [effects] })).toEqual([["application/shop", "backup/data"]]);
  });

  it("follow a chain of causes, and end in a cycle", () => {
    const reports = [report("kube-system", ["disk/node1", "node/node1<disk/node1"]), effects];
    expect(incidents({ reports, nodes: LOST }).map(({ lead }) => lead.id)).toEqual(["disk/node1"]);
    expect(cards({ reports: [report("shop", ["a/1<b/1", "b/1<a/1"])] }).flat()).toEqual(["a/1", "b/1"]);
  });

  it("offer the recovery of a removed node that still has volumes", () => {
    expect(cards({ volumes: [VOLUME] })).toEqual([["node/node1", "Recover node1…"]]);
  });

  it("offer a rollback only soon after a release, or for a failed one that was left in place", () => {
    const reports = [report("shop", ["application/shop"], [DOWN])];
    const released = (time: string) =>
      record({ phase: "Succeeded", revisions: [1, 2].map((n) => ({ revision: n, digest: n, outcome: "good", time })) });
    expect(cards({ reports, records: released("2026-01-01T11:59:00Z") })).toEqual([
      ["application/shop", "Restart db…", "Roll back to revision 1…"],
    ]);
    expect(cards({ reports, records: released("2026-01-01T09:00:00Z") })).toEqual([
      ["application/shop", "Restart db…"],
    ]);
    const operation = { phase: "Done", source: "snapshot", since: Date.parse("2026-01-01T11:59:30Z") };
    const volumes = [{ metadata: {}, spec: { claimRef: { namespace: "shop" } }, status: { data: { operation } } }];
    expect(cards({ reports, records: released("2026-01-01T11:59:00Z"), volumes })).toEqual([
      ["application/shop", "Restart db…"],
    ]);
    const overloaded = [report("shop", ["overload/db"], [{ ...DOWN, symptom: "overload/db" }])];
    expect(cards({ reports: overloaded, records: released("2026-01-01T11:59:00Z") })).toEqual([["application/shop"]]);
    const failed = [report("shop", ["release/shop", "application/shop<release/shop"], [DOWN])];
    expect(cards({ reports: failed, records: record({ phase: "Failed", rollbackRevision: 7 }) })).toEqual([
      ["release/shop", "application/shop", "Roll back to revision 7…"],
    ]);
  });

  it("offer a run for a schedule, and one backup for all volumes of a project", () => {
    const own = report("shop", ["job/report", "backup/a<backups/repository", "backup/b<backups/repository"]);
    const reports = [report("kube-system", ["backups/repository", "clock/node2"]), own];
    expect(cards({ reports })).toEqual([
      ["backups/repository", "backup/a", "backup/b", "Back up shop now"],
      ["clock/node2"],
      ["job/report", "Run report now…"],
    ]);
    const [shop] = projectsOf(OBJECTS, [], 0);
    expect(incidents({ reports }).map((one) => affects(one, shop!))).toEqual([true, false, true]);
  });
});

it("offers Scale for a database only as the way back to one replica", () => {
  const scalable = (image: string, replicas: number): boolean =>
    isScalable(DEPLOYMENTS, {
      metadata: { name: "one" },
      spec: {
        replicas,
        template: { metadata: { annotations: { [WARM_UP_SECONDS]: "6" } }, spec: { containers: [{ image }] } },
      },
    } as KubeObject);
  expect([scalable("nginx", 1), scalable("redis:7", 1), scalable("redis:7", 2)]).toEqual([true, false, true]);
});

describe("a schedule", () => {
  const cronJob = (spec: object, status = {}) => ({ metadata: { creationTimestamp: SINCE }, spec, status }) as CronJob;

  it("of a compose service has not run at the time of its edit", () => {
    const template = { metadata: { annotations: { [WARM_UP_SECONDS]: "0" } } };
    const edited = cronJob({ jobTemplate: { spec: { template } } }, { lastScheduleTime: SINCE });
    expect(lastRunOf(edited, [])).toBeUndefined();
  });

  it("does not show an older Job as its last run", () => {
    const failed = {
      metadata: { creationTimestamp: SINCE },
      status: { conditions: [{ type: "Failed", status: "True" }] },
    };
    const later = { lastScheduleTime: "2026-01-01T12:10:00Z", lastSuccessfulTime: "2026-01-01T12:11:00Z" };
    const labels = [{}, later].map((status) => lastRunOf(cronJob({}, status), [failed as Job])?.status.label);
    expect(labels).toEqual(["Failed", "Succeeded"]);
    expect(lastRunOf(cronJob({}), [])).toBeUndefined();
  });
});
