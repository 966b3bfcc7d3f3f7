/** Goal: a Project grants its author nothing new. Method: send requests through a pipeline with the default roles. */
import { type KubeObject, PROJECTS, type Pod, type Project, type Resource, tableFor } from "@trireme/api";
import { NAME_LABEL, SERVES_GATE, controllerUser, projectUser } from "@trireme/contracts";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import { ruleFor } from "../auth/rbac/rules.ts";
import type { Caller } from "../request/request.ts";

const RBAC = "rbac.authorization.k8s.io";
const TARGET = { resource: PROJECTS as Resource, namespace: "default", name: "default" };
const CONTROLLER = callerNamed(controllerUser("project-controller"));
const SOURCE = { secretName: "version", digest: `sha256:${"0".repeat(64)}` };
const MAP = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } };

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

async function bound(name: string, role: string): Promise<Caller> {
  await fixture.create({
    apiVersion: `${RBAC}/v1`,
    kind: "RoleBinding",
    metadata: { name },
    roleRef: { apiGroup: RBAC, kind: "ClusterRole", name: role },
    subjects: [{ apiGroup: RBAC, kind: "User", name }],
  } as KubeObject);
  return callerNamed(name);
}

async function create(content: object, caller = ADMIN): Promise<Project> {
  const project = { apiVersion: "trireme.dev/v1", kind: "Project", metadata: { name: "default" }, ...content };
  return (await fixture.create(project, caller)) as Project;
}

async function patch(caller: Caller, body: object, subresource?: string): Promise<Project> {
  return (await fixture.pipeline.patch(caller, { ...TARGET, subresource }, { type: "merge", body })).object as Project;
}

it("sets the defaults, keeps inline objects as they are, and drops the status of a new Project", async () => {
  const objects = [{ ...MAP, immutable: false, unknown: "" }];
  const { spec, status } = await create({ spec: { objects }, status: { phase: "Succeeded" } });
  expect(spec).toEqual({ objects, author: "admin", onFailure: "RollBack", timeoutSeconds: 300 });
  expect(status).toEqual({});
});

it("rejects invalid Projects", async () => {
  await expect(create({ metadata: { name: "other" } })).rejects.toThrow("must be the name of its namespace");
  for (const [spec, error] of [
    [{ timeoutSeconds: 0 }, "spec.timeoutSeconds"],
    [{ timeoutSeconds: 86_401 }, "spec.timeoutSeconds"],
    [{ skipServices: Array.from({ length: 1001 }, String) }, "spec.skipServices"],
    [{ onFailure: "Retry" }, "spec.onFailure"],
    [{ cause: "x".repeat(1025) }, "spec.cause"],
    [{ source: { ...SOURCE, digest: "0" } }, "spec.source.digest"],
    [{ source: { ...SOURCE, secretName: "../a" } }, "spec.source.secretName"],
    [{ source: SOURCE, objects: [MAP] }, "spec.objects: Forbidden"],
    [{ objects: [{ ...MAP, kind: "Secret" }] }, "[0].kind"],
    [{ objects: [{ ...MAP, kind: "ServiceAccount" }] }, "[0].kind"],
    [{ objects: [{ ...MAP, apiVersion: "example.com/v1" }] }, "[0].apiVersion"],
    [{ objects: [{ ...MAP, metadata: null }] }, "[0].metadata.name: Required"],
    [{ objects: [{ ...MAP, metadata: { name: "../a" } }] }, "[0].metadata.name: Invalid"],
    [{ objects: [{ ...MAP, metadata: { name: "a", namespace: "other" } }] }, "[0].metadata.namespace"],
    [{ objects: [MAP, MAP] }, "[1].metadata.name: Duplicate"],
  ] as const) {
    await expect(create({ spec })).rejects.toThrow(error);
  }
});

it("records the user who changed the spec, and no other", async () => {
  const ann = await bound("ann", "edit");
  const bob = await bound("bob", "admin");
  const spec = { source: SOURCE, author: "forged", suspend: false };
  const first = { metadata: { generation: 1 }, spec: { author: "ann" } };
  expect(await create({ spec }, ann)).toMatchObject(first);
  expect(await patch(bob, { metadata: { labels: { a: "b" } } })).toMatchObject(first);
  const replaced = await fixture.pipeline.update(bob, TARGET, { metadata: { name: "default" }, spec }, {});
  expect(replaced.object).toMatchObject(first);
  expect(await patch(CONTROLLER, { spec: { cause: "x" }, status: { phase: "Failed" } }, "status")).toMatchObject(first);
  const changed = await patch(bob, { spec: { requestID: "2" } });
  expect(changed).toMatchObject({ metadata: { generation: 2 }, spec: { author: "bob" } });
});

it("rejects a spec from a user with rights only on Projects", async () => {
  const role = { metadata: { name: "projects" }, rules: [ruleFor("*", "trireme.dev", "*")] };
  await fixture.create({ apiVersion: `${RBAC}/v1`, kind: "ClusterRole", ...role });
  const mallory = await bound("mallory", "projects");
  await expect(create({}, mallory)).rejects.toThrow(/does not hold.*"secrets"/s);
  await create({});
  await expect(patch(mallory, { spec: { objects: [MAP] } })).rejects.toThrow("does not hold");
  await patch(mallory, { metadata: { labels: { a: "b" } } });
});

it("lets tenants read the status, but not write it", async () => {
  await create({});
  const body = { status: { phase: "Succeeded" } };
  for (const role of ["view", "edit", "admin", "cluster-admin"]) {
    const tenant = await bound(`with-${role}`, role);
    await expect(patch(tenant, body, "status")).rejects.toMatchObject({ code: "Forbidden" });
    await fixture.pipeline.get(tenant, TARGET);
  }
  expect((await patch(ADMIN, body)).status).toEqual({});
});

it("prints no phase of an earlier release", async () => {
  const cellsOf = (project: Project): unknown =>
    tableFor(PROJECTS, [project], { now: 0, includeObject: "None" }).rows[0]!.cells.slice(1, 4);
  await create({});
  const status = { observedGeneration: 1, phase: "Succeeded", message: "ready", revisions: [{ revision: 3 }] };
  expect(cellsOf(await patch(CONTROLLER, { status }, "status"))).toEqual(["Succeeded", "3", "ready"]);
  expect(cellsOf(await patch(ADMIN, { spec: { requestID: "2" } }))).toEqual(["Pending", "3", ""]);
});

it("confines the user of a project to its members, regardless of bindings", async () => {
  await bound(projectUser("default"), "cluster-admin");
  const may = async (project: string, resource: string, namespace?: string): Promise<boolean> => {
    const { user } = callerNamed(projectUser(project));
    return (await fixture.pipeline.access.decide(user, { verb: "list", group: "", resource, namespace })).allowed;
  };
  expect(await may("shop", "secrets", "shop")).toBe(true);
  expect(await may("shop", "secrets", "default")).toBe(false);
  expect(await may("shop", "secrets")).toBe(false);
  expect(await may("", "secrets")).toBe(false);
  expect(await may("default", "serviceaccounts", "default")).toBe(false);
});

it("lets the controllers impersonate the user of a project, under their fence", async () => {
  const as = (caller: Caller): Promise<Caller> =>
    fixture.pipeline.access.impersonate(caller, { name: projectUser("default"), groups: [] });
  const acting = await as(callerNamed("system:kube-controller-manager"));
  const deposed = { ...acting, fence: { election: "controllers", revision: 1 } };
  await expect(fixture.create(MAP, deposed)).rejects.toMatchObject({ code: "Fenced" });
  await fixture.create(MAP, acting);
  await expect(as(await bound("ann", "cluster-admin"))).rejects.toMatchObject({ code: "Forbidden" });
});

it("gates only the long-running pods of the services under verification", async () => {
  const gatesOf = async (service: string, kind?: string): Promise<unknown> => {
    const owner = kind && { ownerReferences: [{ apiVersion: "apps/v1", kind, name: "o", uid: "1", controller: true }] };
    const metadata = { name: "", generateName: "p-", labels: { [NAME_LABEL]: service }, ...owner };
    return ((await fixture.create({ ...podNamed(""), metadata })) as Pod).spec.readinessGates;
  };
  expect(await gatesOf("web", "ReplicaSet")).toBeUndefined();
  await create({});
  await patch(CONTROLLER, { status: { gatedServices: ["web"] } }, "status");
  expect(await gatesOf("web", "ReplicaSet")).toEqual([{ conditionType: SERVES_GATE }]);
  expect(await gatesOf("db", "ReplicaSet")).toBeUndefined();
  expect(await gatesOf("web", "Job")).toBeUndefined();
  expect(await gatesOf("web")).toBeUndefined();
  await patch(ADMIN, { spec: { suspend: true } });
  expect(await gatesOf("web", "ReplicaSet")).toBeUndefined();
});

it("a patch with a new version inherits no option of the last request", async () => {
  const options = { deleteVolumes: ["uid"], suspend: true, skipServices: ["db"], removeOrphans: true };
  await create({ spec: { ...options, source: SOURCE, requestID: "tri-1", onFailure: "Keep", timeoutSeconds: 1 } });
  const source = { ...SOURCE, secretName: "next" };
  expect((await patch(ADMIN, { spec: { ...options, source, requestID: "tri-2" } })).spec).toMatchObject(options);
  const { spec } = await patch(ADMIN, { spec: { objects: [MAP], cause: "own" } });
  expect(spec).toEqual({ objects: [MAP], cause: "own", author: "admin", onFailure: "RollBack", timeoutSeconds: 300 });
});

it("only the spec that requests a restore has it, and it is not rolled back", async () => {
  const restore = { name: "rollback-1", spec: { backup: "b" } };
  expect((await create({ spec: { source: SOURCE, restore } })).spec).toMatchObject({ restore, onFailure: "Keep" });
  expect((await patch(ADMIN, { spec: { timeoutSeconds: 9 } })).spec.restore).toBeUndefined();
  await expect(patch(ADMIN, { spec: { restore, onFailure: "RollBack" } })).rejects.toThrow("spec.onFailure");
});

it("a manifest with an id of its own inherits nothing either, and keeps its options", async () => {
  await create({ spec: { source: SOURCE, requestID: "tri-1", deleteVolumes: ["uid"] } });
  for (const secretName of ["a", "b"]) {
    const { spec } = await patch(ADMIN, {
      spec: { source: { ...SOURCE, secretName }, requestID: "own", removeOrphans: true },
    });
    expect([spec.deleteVolumes, spec.removeOrphans]).toEqual([undefined, true]);
  }
});

it.each(["ProjectBackup", "ProjectRestore"])("bounds the %ss of a namespace", async (kind) => {
  const tenant = await bound("tenant", "edit");
  const request = (name: string) =>
    fixture.create({ apiVersion: "trireme.dev/v1", kind, metadata: { name }, spec: {} } as KubeObject, tenant);
  for (let i = 0; i < 250; i++) await request(`r${i}`);
  await expect(request("more")).rejects.toThrow(`default has 250 ${kind}s`);
});
