import type { PersistentVolumeClaim } from "@trireme/api";
import { type Conversion, convert, loadProject } from "@trireme/compose";
import { COMPOSE_MANAGER, IMPORT_READ_ONLY, IMPORT_STATE, MOVE_STATE, PORT_CONFLICT } from "@trireme/contracts";
import { expect, it } from "vitest";
import {
  type Deployed,
  type Plan,
  fileRequest,
  keptServices,
  obstaclesSince,
  planOf,
  rollbackRequest,
} from "./plan.ts";
import { storedForm } from "./revisions.ts";
import { serviceNames } from "./selection.ts";

const WEB = "services:\n  web: {image: nginx}\n";
const WITH_DB = `${WEB}  db: {image: postgres, volumes: [data:/var/lib/postgresql/data]}\nvolumes: {data: {}}`;
const NOTHING: Deployed = { project: undefined, revisions: [], members: [], claims: [], warnings: [] };

function converted(text: string): Conversion {
  const file = { type: "file", bytes: text.length, mode: 0o644, uid: 0, gid: 0 } as const;
  const paths: [string] = ["/shop/compose.yaml"];
  const stat = (path: string) => (paths.includes(path) ? file : undefined);
  const files = { read: () => new TextEncoder().encode(text), list: () => [], stat };
  return convert(loadProject({ paths, environment: new Map(), files }), { target: "trireme" });
}

function planned(text: string, deployed = NOTHING, removeOrphans = false): Plan {
  const file = converted(text);
  const spec = { removeOrphans, skipServices: removeOrphans ? [] : keptServices(deployed, file) };
  const request = fileRequest(deployed, file, { pins: new Map(), report: "", spec });
  return planOf(
    request,
    file.objects.map((object) => ({ result: "configured", object, after: object })),
  );
}

function running(text: string, claimAnnotations = {}): Deployed {
  const version = storedForm(planned(text).version);
  const members = structuredClone(version.objects);
  for (const { metadata } of members) metadata.managedFields = [{ manager: COMPOSE_MANAGER }];
  const claims = members.filter(({ kind }) => kind === "PersistentVolumeClaim") as PersistentVolumeClaim[];
  for (const { metadata } of claims) metadata.annotations = { ...metadata.annotations, ...claimAnnotations };
  const revisions = [{ revision: 1, secretName: "", digest: "", time: "", cause: "", version }];
  return { ...NOTHING, members, claims, revisions };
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
