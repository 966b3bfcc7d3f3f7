import type { KubeObject, ProjectSpec } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Pin } from "@trireme/compose";
import { IMPORT_READ_ONLY, IMPORT_STATE, MOVE_STATE, PORT_CONFLICT } from "@trireme/contracts";
import { expect, it } from "vitest";
import { NOTHING, converted, fileOf, objectOf, running } from "../testing/projects.ts";
import { WATCH_MANAGER } from "./overrides.ts";
import {
  type Change,
  type Deployed,
  type Plan,
  createsNamespace,
  dataWarning,
  differencesOf,
  fileRequest,
  forcedRestarts,
  keptServices,
  mayMigrate,
  obstaclesSince,
  planOf,
  rollbackRequest,
  specOf,
} from "./plan.ts";
import { serviceNames } from "./selection.ts";

const WEB = "services:\n  web: {image: nginx}\n";
const WITH_DB = `${WEB}  db: {image: postgres, volumes: [data:/var/lib/postgresql/data]}\nvolumes: {data: {}}`;

function planned(text: string, deployed = NOTHING, removeOrphans = false): Plan {
  const file = converted(text);
  const spec = { removeOrphans, skipServices: removeOrphans ? [] : keptServices(deployed, file) };
  const request = fileRequest(deployed, file, { pins: new Map(), report: "", spec });
  return planOf(
    request,
    file.objects.map((object) => ({ result: "configured", object, after: object })),
  );
}

const deleted = ({ changes }: Plan): string[] =>
  changes.flatMap(({ result, object }) => (result === "deleted" ? object.metadata.name : []));

it("keeps a service that the file does not name, also in the version", () => {
  const plan = planned(WEB, running(WITH_DB));
  expect(deleted(plan)).toEqual([]);
  expect(serviceNames(plan.version.objects)).toEqual(["web", "db"]);
  expect(plan.cautions).toEqual(["Not in this file: db. These services are kept."]);
});

it("shows the removal of orphans, but not of their volumes", () => {
  const plan = planned(WEB, running(WITH_DB), true);
  expect(new Set(deleted(plan))).toEqual(new Set(["db"]));
  expect(plan.cautions.join()).toMatch(/^Not in this version: db\..*Unused volumes: data\./);
});

it("stops a renamed database from running beside the old one", () => {
  const renamed = WITH_DB.replace("db:", "store:");
  expect(planned(renamed, running(WITH_DB)).obstacles.join()).toContain("would share the volume data");
  expect(planned(renamed, running(WITH_DB), true).obstacles).toEqual([]);
});

it("stops a rollback to a volume that was deleted", () => {
  const deployed = running(WITH_DB);
  const obstaclesOf = (now: Deployed): string => planOf(rollbackRequest(now, 1), []).obstacles.join();
  expect(obstaclesOf(deployed)).toBe("");
  expect(obstaclesOf({ ...deployed, members: running(WEB).members })).toContain("would start empty");
  expect(() => rollbackRequest(deployed, 2)).toThrow("revision 2 is not available");
});

it.each([
  [{ [IMPORT_STATE]: "complete" }, 0],
  [{ [IMPORT_STATE]: "pending" }, 1],
  [{ [IMPORT_STATE]: "switching" }, 1],
  [{ [IMPORT_READ_ONLY]: "true" }, 1],
  [{ [MOVE_STATE]: "copying" }, 1],
])("a mounted claim with %j causes %d obstacles", (annotations, count) => {
  expect(planned(WITH_DB, running(WITH_DB, annotations)).obstacles).toHaveLength(count);
});

it("stops for a port conflict, and only shows other warnings", () => {
  const object = { kind: "Service", metadata: { name: "web" } };
  const plan = planOf(planned(WEB), [
    { result: "created", object, warnings: [`${PORT_CONFLICT}80 is taken`, "other"] },
  ]);
  expect(plan.obstacles).toEqual(["service web: 80 is taken; publish another port"]);
  expect(plan.cautions).toEqual(["service web: other"]);
});

it("detects a plan that is out of date", () => {
  const plan = planned(WEB, NOTHING, true);
  const project = { metadata: { name: "shop", generation: 1 }, spec: {} };
  expect(obstaclesSince(plan, { ...plan, changes: plan.changes.slice(1) })).toEqual([]);
  expect(obstaclesSince(plan, planned(WEB, running(WITH_DB), true))).toHaveLength(1);
  expect(obstaclesSince(plan, planned(WEB.replace("nginx", "nginx:2")))).toHaveLength(1);
  expect(obstaclesSince(plan, planned(WEB, { ...NOTHING, project }))).toHaveLength(1);
});

it("has a problem if a host would lose its password, unless the file says so", () => {
  const site = (keys: string): string =>
    `services: {web: {image: nginx, expose: [80], x-trireme: {host: a.test, ${keys}}}}`;
  const deployed = running(site("password: LOGIN"));
  expect(planned(site(""), deployed)).toMatchObject({
    problems: [{ message: "a.test/ would lose its password" }],
    obstacles: [expect.stringContaining("add `password: none` to x-trireme of the service web")],
  });
  expect(planned(site("password: none"), deployed).obstacles).toEqual([]);
});

it("plans a one-off pod although the file replaces a route with a password, since it applies no route", () => {
  const site = (name: string): string => `services:
  web: {image: nginx, expose: [80], x-trireme: {host: a.test}}
  ${name}: {image: nginx, expose: [80], x-trireme: {host: a.test/admin, password: LOGIN}}`;
  const request = planned(site("new"), running(site("old")), true);
  expect(request.problems).toEqual([]);
  expect(planOf({ ...request, isOneOff: true }, []).problems).toEqual([]);
});

it("lets an import stop only the pods that mount its claim, and a copy of a folder only those that write it", () => {
  expect(planned(WEB, running(WITH_DB, { [IMPORT_STATE]: "pending" })).obstacles).toEqual([]);
  const reader = fileOf("web: {image: nginx, volumes: [data:/data:ro]}");
  expect(planned(reader, running(reader, { [IMPORT_READ_ONLY]: "true" })).obstacles).toEqual([]);
});

it("shows a rejection without its warnings, and a problem with its fix", () => {
  const object = objectOf("Ingress", "web");
  const rejection = new TriremeError("Invalid", "no");
  const problems = [
    { id: "conflict", message: "a" },
    { id: "conflict", message: "b", fix: "c" },
  ];
  const warnings = ["other", `${PORT_CONFLICT}80 is taken`];
  const plan = planOf({ ...planned(WEB), problems }, [{ result: "created", object, rejection, warnings }]);
  expect(plan.obstacles).toEqual([
    "a",
    "b\nFix: c",
    expect.stringMatching(/web: no$/),
    expect.stringMatching(/web: 80 is taken; a host name needs ports 80 and 443$/),
  ]);
  expect(plan.cautions).toEqual([]);
});

it("warns of skipped revisions, of the data, and of the new volumes of a file", () => {
  const request = { ...planned(WITH_DB, { ...NOTHING, warnings: ["skipped"] }), dataWarning: "no way back" };
  const created = request.version.objects.map((object): Change => ({ result: "created", object }));
  const expected = ["skipped", "no way back", expect.stringMatching(/^New volumes: data\. /)];
  expect(planOf(request, created).cautions).toEqual(expected);
  expect(planOf(rollbackRequest(running(WITH_DB), 1), created).cautions).toEqual([]);
});

it("requests the deletion of a volume only with the option for it, and by its uid", () => {
  const deployed = running(WITH_DB);
  for (const { kind, metadata } of deployed.members) metadata.uid = `${kind}/${metadata.name}`;
  const plan = planned(WEB, deployed, true);
  expect(plan.unusedVolumes).toEqual(["data"]);
  expect(specOf(plan, "1")).toMatchObject({ requestID: "tri-1", origins: [], deleteVolumes: [], removeOrphans: true });
  const deleting = planOf({ ...plan, deletesVolumes: true }, []);
  expect([deleting.unusedVolumes, specOf(deleting, "1").deleteVolumes]).toEqual([[], ["PersistentVolumeClaim/data"]]);
  expect(specOf(deleting, "1").changes).toEqual(["db: to be removed", "volume data: removed, with its data"]);
});

it("keeps the origins of the project, and deletes nothing that a manifest takes over", () => {
  const origins = [{ folder: "/shop", machine: "a", names: ["web"] }];
  const deployed = { ...running(WITH_DB), project: { metadata: { name: "shop" }, spec: { origins } } };
  const plan = planned(WEB, deployed, true);
  expect(specOf(plan, "1").origins).toEqual(origins);
  expect(deleted(planOf({ ...plan, manifests: deployed.members }, []))).toEqual([]);
});

it("keeps the image of a skipped service, and takes the others from the request", () => {
  const pin = (reference: string) => ({ reference }) as Pin;
  const deployed = running(WITH_DB);
  Object.assign(deployed.revisions[0]!.version, { pins: { web: pin("old"), db: pin("kept"), gone: pin("old") } });
  const file = converted(WITH_DB);
  const pins = new Map([[file.images.find(({ service }) => service === "web")!, pin("new")]]);
  const { version } = fileRequest(deployed, file, { pins, report: "", spec: { skipServices: ["db"] } });
  expect(version.pins).toEqual({ web: pin("new"), db: pin("kept") });
});

it("requests a rollback under the number of its target, without the services that came later", () => {
  expect(rollbackRequest(running(WEB), 1).spec).toEqual({ cause: "rollback to 1", rollbackTo: 1, removeOrphans: true });
  expect(() => rollbackRequest({ ...NOTHING, warnings: ["why"] }, 1)).toThrow("not available\nwhy");
});

it.each<[string, Change["result"], boolean]>([
  ["Namespace", "created", true],
  ["Namespace", "unchanged", false],
  ["Service", "created", false],
])("a plan with a %s that is %s creates the namespace: %s", (kind, result, expected) => {
  const other: Change = { object: objectOf("Secret", "a"), result: "configured" };
  expect(createsNamespace([other, { object: objectOf(kind, "shop"), result }])).toBe(expected);
});

it("forces new pods only for the named workloads that would keep theirs", () => {
  const workloadOf = (service: string): KubeObject =>
    converted(fileOf(service)).objects.find(({ kind = "" }) => /Deployment|Job/.test(kind))!;
  const change = (result: Change["result"], before: string, after = before): Change => ({
    object: workloadOf(after),
    before: workloadOf(before),
    after: workloadOf(after),
    result,
  });
  const changes = [
    change("unchanged", "same: {image: a}"),
    change("unchanged", "unnamed: {image: a}"),
    change("configured", "scaled: {image: a, ports: [80], scale: 2}", "scaled: {image: a, ports: [80], scale: 3}"),
    change("configured", "updated: {image: a}", "updated: {image: b}"),
    change("replaced", "replaced: {image: a}"),
    change("unchanged", "task: {image: a, x-trireme: {kind: Job}}"),
    change("unchanged", "report: {image: a, x-trireme: {schedule: '@daily'}}"),
    { object: workloadOf("added: {image: a}"), result: "created" } as const,
    { object: objectOf("Service", "same"), before: objectOf("Service", "same"), result: "deleted" } as const,
  ];
  const named = ["same", "scaled", "updated", "replaced", "task", "report", "added"];
  expect(forcedRestarts({ changes, recreated: named })).toEqual({
    restartServices: ["same", "scaled"],
    tasks: ["task"],
  });
});

it("announces the downtime of a service that is only recreated", () => {
  const text = fileOf(
    "web: {image: a, ports: [80]}, worker: {image: a, restart: always}, other: {image: a, restart: always}",
  );
  const request = fileRequest(running(text), converted(text), { pins: new Map(), report: "", spec: {} });
  const changes = request.version.objects.map((object): Change => ({
    result: "unchanged",
    object,
    before: object,
    after: object,
  }));
  expect(planOf({ ...request, recreated: ["web", "worker"] }, changes).differences).toMatchObject([
    { subject: "web", text: "restarts, without downtime" },
    { subject: "worker", text: "restarts, with downtime" },
  ]);
});

it("shows a field that the file lacks, unless `tri watch` has added it", () => {
  const object = objectOf("Deployment", "web", { template: { spec: { containers: [] } } });
  const addedBy = (manager: string) => {
    const managedFields = [{ manager, fieldsV1: { "f:spec": { "f:paused": {} } } }];
    const after = objectOf("Deployment", "web", { ...Reflect.get(object, "spec"), paused: true }, { managedFields });
    const changes: Change[] = [{ object, before: after, after, result: "unchanged" }];
    return differencesOf({ ...planned(WEB), changes, differences: [] }).length;
  };
  expect([addedBy("kubectl-edit"), addedBy(`${WATCH_MANAGER}web`)]).toEqual([1, 0]);
});

const NEWER_DB = WITH_DB.replace("postgres,", "postgres:18,");
const afterDown = (deployed: Deployed): Deployed => ({ ...deployed, members: deployed.claims });

it.each<[string, string, Deployed, Change["result"], boolean]>([
  ["a new image beside a volume", NEWER_DB, running(WITH_DB), "configured", true],
  ["a start on the volume that `tri down` has kept", WITH_DB, afterDown(running(WITH_DB)), "created", true],
  ["a changed task", fileOf("job: {image: a, x-trireme: {kind: Job}}"), running(WITH_DB), "configured", true],
  ["another change", WITH_DB, running(WITH_DB), "configured", false],
  ["an unchanged object", NEWER_DB, running(WITH_DB), "unchanged", false],
  ["a first volume", WITH_DB, running(WEB), "created", false],
])("data may be migrated by %s: %#", (_, text, deployed, result, expected) => {
  const request = planned(text, deployed, true);
  const changes = request.version.objects.map((object) => ({ object, result }));
  expect(mayMigrate(request, changes)).toBe(expected);
});

it.each<[string, ProjectSpec, boolean, string | undefined, RegExp | undefined]>([
  ["an update with backups", {}, true, undefined, undefined],
  ["an update without backups", {}, false, undefined, /^backups are off/],
  ["a rollback with its data", { rollbackTo: 1, restore: { name: "r" } }, true, undefined, undefined],
  ["the return to the current revision", { rollbackTo: 2 }, true, undefined, undefined],
  ["a rollback without a known backup", { rollbackTo: 1 }, true, undefined, /revision 2 may .* has a backup of/],
  ["a rollback with a backup", { rollbackTo: 1 }, true, "b", /`tri rollback --data shop --to-revision 1` also/],
])("the warning about the data in %s", (_, spec, hasBackups, backup, expected) => {
  const [first] = running(WEB).revisions;
  const revisions = [first!, { ...first!, revision: 2, ...(backup && { backup }) }];
  const project = { metadata: { name: "shop" }, spec: {}, status: { revisions } };
  const warning = dataWarning({ ...planned(WEB), deployed: { ...NOTHING, project, revisions }, spec }, hasBackups);
  expect(warning).toEqual(expected && expect.stringMatching(expected));
});
