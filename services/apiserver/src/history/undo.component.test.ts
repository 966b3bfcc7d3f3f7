/** Undo against a real apiserver. The tests make the writes of the controllers themselves. */
import { type ErrorCode, TriremeError } from "@trireme/base";
import { CONFIG_CHECKSUM, RESTORED_FROM, commandHeaders } from "@trireme/contracts";
import {
  type Change,
  type Send,
  type UndoPlan,
  groupByCommand,
  needsRollback,
  planUndo,
  readHistory,
  runUndo,
} from "@trireme/history";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { KEEP_ALIVE, type SendOptions, type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

// oxlint-disable-next-line typescript/no-explicit-any -- objects of many kinds
type Any = any;

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
  await post("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
    metadata: { name: "controllers" },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" },
    subjects: [{ kind: "User", name: "system:kube-scheduler" }],
  });
});
afterAll(() => server.stop());

async function request(method: string, path: string, body?: unknown, options: SendOptions = {}): Promise<Any> {
  const { status, json } = await sendTo(server.dir, server.ports.rest, path, {
    method,
    body,
    agent: KEEP_ALIVE,
    ...options,
  });
  if (status >= 400) throw new TriremeError(json["reason"] as ErrorCode, String(json["message"]));
  return json;
}

const SYSTEM = { as: "scheduler" };
/** Node sends the body of a DELETE without a length unless it is set. */
const send: Send = (method, path, body) =>
  request(
    method,
    path,
    body,
    body === undefined ? {} : { headers: { "content-length": String(JSON.stringify(body).length) } },
  );
const get = (path: string): Promise<Any> => request("GET", path);
const post = (path: string, body: object): Promise<Any> => request("POST", path, body);
const patch = (path: string, body: object, options = {}): Promise<Any> =>
  request("PATCH", path, body, { headers: { "content-type": "application/merge-patch+json" }, ...options });
const apply = (path: string, body: object): Promise<Any> =>
  request("PATCH", `${path}?fieldManager=helm`, body, { headers: { "content-type": "application/apply-patch+yaml" } });
const collect = (path: string): Promise<Any> =>
  request("DELETE", `${path}?propagationPolicy=Background`, undefined, SYSTEM);

const core = (resource: string, namespace = "default"): string => `/api/v1/namespaces/${namespace}/${resource}`;
const apps = (resource: string, namespace = "default"): string => `/apis/apps/v1/namespaces/${namespace}/${resource}`;
const ownedBy = ({ apiVersion, kind, metadata: { name, uid } }: Any, controller = false) => [
  { apiVersion, kind, name, uid, controller },
];
const configMap = (name: string, data: object) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data });
const CLAIM = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };

function workload(name: string, image = "web:1", metadata: object = {}): Any {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name: "c", image }] } };
  return { metadata: { name, ...metadata }, spec: { selector: { matchLabels: labels }, template } };
}

async function lastId(name: string): Promise<string> {
  const { entries } = await readHistory(send, { type: "change", name, system: false, limit: 1 });
  return (entries[0] as Change).id;
}

const planLast = async (name: string): Promise<UndoPlan> => planUndo(send, await lastId(name));
const undoLast = async (name: string) => runUndo(send, await planLast(name));
const stepsOf = ({ steps }: UndoPlan): string[] =>
  steps.map(({ verb, object }) => `${verb} ${object.kind}/${object.name}`);

/** Deletes a Namespace and the listed objects in it. Returns the id of its deletion. */
async function deleteNamespace(name: string, ...paths: string[]): Promise<string> {
  const path = `/api/v1/namespaces/${name}`;
  await request("DELETE", path);
  for (const one of [...paths, core("serviceaccounts/default", name)]) await collect(one);
  await request("PUT", `${path}/finalize`, { ...(await get(path)), spec: {} }, SYSTEM);
  return lastId(name);
}

describe("the undo of an update", () => {
  it("does not weaken the Pod Security of a Namespace", async () => {
    const key = "pod-security.kubernetes.io/enforce";
    await post("/api/v1/namespaces", { metadata: { name: "tenant" } });
    const conflictsAfter = async (labels: object): Promise<string> => {
      await patch("/api/v1/namespaces/tenant", { metadata: { labels } });
      return (await planLast("tenant")).conflicts.join(" ");
    };
    expect(await conflictsAfter({ [key]: "baseline" })).toContain(`kubectl label --overwrite namespace tenant ${key}-`);
    expect(await conflictsAfter({ [key]: "restricted" })).toContain(`${key}=baseline`);
    expect(await conflictsAfter({ [key]: "baseline" })).toBe("");
    expect(await conflictsAfter({ [`${key}-version`]: "v1.25" })).toContain(`${key}-version-`);
    expect(await conflictsAfter({ [`${key}-version`]: "v1.30" })).toContain(`${key}-version=v1.25`);
    expect(await conflictsAfter({ team: "a" })).toBe("");
  });

  it("is refused for the rollout of a compose project's configuration", async () => {
    await post(apps("deployments"), workload("composed"));
    for (const checksum of ["good", "bad"]) {
      const template = { metadata: { annotations: { [CONFIG_CHECKSUM]: checksum } } };
      await patch(apps("deployments/composed"), { spec: { template } });
    }
    const { change, conflicts } = await planLast("composed");
    expect([needsRollback(change), conflicts]).toEqual([true, [expect.stringContaining("`tri rollback default`")]]);
  });

  it("keeps what controllers have changed since", async () => {
    await post(apps("deployments"), workload("web"));
    const path = apps("deployments/web");
    await patch(path, { spec: { ...workload("web", "web:2").spec, replicas: 2 } });
    await patch(path, { metadata: { annotations: { "deployment.kubernetes.io/revision": "2" } } }, SYSTEM);
    await patch(`${path}/scale`, { spec: { replicas: 5 } }, SYSTEM);
    const plan = await planLast("web");
    expect(plan.losses).toEqual([expect.stringContaining("spec.replicas")]);
    await patch(`${path}/status`, { status: { replicas: 5 } }, SYSTEM);
    await runUndo(send, plan);
    expect(await get(path)).toMatchObject({
      metadata: { annotations: { "deployment.kubernetes.io/revision": "2" } },
      spec: { ...workload("web").spec, replicas: 5 },
    });
  });

  it("is refused after a later change until that is undone, also one after the plan", async () => {
    const path = core("configmaps/steps");
    await post(core("configmaps"), configMap("steps", { a: "1" }));
    await patch(path, { data: { a: "2" } });
    const early = await planLast("steps");
    await patch(path, { data: { b: "3" } });
    await expect(runUndo(send, early)).rejects.toThrow("has changed since the undo was planned");
    expect((await planUndo(send, early.change.id)).conflicts).toEqual([
      `ConfigMap default/steps has changed since, in data.b. Undo change ${await lastId("steps")} of admin first.`,
    ]);
    await undoLast("steps");
    await runUndo(send, await planUndo(send, early.change.id));
    expect((await get(path)).data).toEqual({ a: "1" });
    expect((await planUndo(send, early.change.id)).conflicts).toEqual([expect.stringContaining("already")]);
  });

  it("is refused for an immutable object", async () => {
    await post(core("configmaps"), configMap("sealed", { a: "1" }));
    await patch(core("configmaps/sealed"), { immutable: true });
    expect((await planLast("sealed")).conflicts).toEqual([expect.stringContaining("is immutable")]);
  });
});

it.each([
  ["apply", (path: string) => apply(path, configMap("owned-apply", { a: "9" }))],
  ["patch", (path: string) => patch(path, { data: { a: "9", b: "9" } })],
  ["delete", (path: string) => request("DELETE", path)],
])("a server-side apply after the undo of %s has no conflict, and prunes", async (verb, change) => {
  const name = `owned-${verb}`;
  const path = core(`configmaps/${name}`);
  await apply(path, configMap(name, { a: "1", b: "1" }));
  await change(path);
  await undoLast(name);
  expect((await get(path)).data).toEqual({ a: "1", b: "1" });
  expect((await apply(path, configMap(name, { a: "2" }))).data).toEqual({ a: "2" });
});

it("the undo of a create deletes the object, but no Namespace with content", async () => {
  await post("/api/v1/namespaces", { metadata: { name: "fresh" } });
  await post(core("configmaps", "fresh"), configMap("inside", {}));
  expect((await planLast("fresh")).conflicts).toEqual([expect.stringContaining("ConfigMap fresh/inside")]);
  await undoLast("inside");
  expect(stepsOf(await planLast("fresh"))).toEqual(["delete Namespace/fresh"]);
});

it("the undo of a create deletes no Namespace with a claim of a controller", async () => {
  await post("/api/v1/namespaces", { metadata: { name: "stateful" } });
  await request(
    "POST",
    core("persistentvolumeclaims", "stateful"),
    { metadata: { name: "db-0" }, spec: CLAIM },
    SYSTEM,
  );
  expect((await planLast("stateful")).conflicts).toEqual([expect.stringContaining("stateful/db-0")]);
});

it.each([
  ["helm", "sh.helm.release.v1.web.v2", "`helm rollback web -n helm`"],
  ["compose", "tri.revision.2", "`tri rollback compose`"],
])("a release record of %s is restored only with its namespace", async (namespace, name, fix) => {
  await post("/api/v1/namespaces", { metadata: { name: namespace } });
  await post(core("secrets", namespace), { metadata: { name } });
  const path = core(`secrets/${name}`, namespace);
  await patch(path, { metadata: { labels: { status: "deployed" } } });
  expect((await planLast(name)).conflicts).toEqual([expect.stringContaining(fix)]);
  await runUndo(send, await planUndo(send, await deleteNamespace(namespace, path)));
  expect((await get(path)).metadata.labels).toEqual({ status: "deployed" });
});

describe("the undo of a deletion", () => {
  it("continues after a rejected object, without its dependents", async () => {
    await post("/api/v1/namespaces", { metadata: { name: "strict" } });
    const spec = { hostNetwork: true, containers: [{ name: "c", image: "x" }] };
    const pod = await post(core("pods", "strict"), { metadata: { name: "host" }, spec });
    await post(core("configmaps", "strict"), { metadata: { name: "of-host", ownerReferences: ownedBy(pod) } });
    await post(apps("deployments", "strict"), workload("plain"));
    const labels = { "pod-security.kubernetes.io/enforce": "baseline" };
    await patch("/api/v1/namespaces/strict", { metadata: { labels } });
    const paths = [
      core("pods/host", "strict"),
      core("configmaps/of-host", "strict"),
      apps("deployments/plain", "strict"),
    ];
    const id = await deleteNamespace("strict", ...paths);
    await expect(runUndo(send, await planUndo(send, id))).rejects.toThrow(
      /^Failed to create Pod strict\/host: .*PodSecurity.* skipped: 1\.$/,
    );
    expect(stepsOf(await planUndo(send, id))).toEqual(["create Pod/host", "create ConfigMap/of-host"]);
  });

  it("does not create a StatefulSet whose claim was rejected", async () => {
    await post("/api/v1/namespaces", { metadata: { name: "full" } });
    const claim = core("persistentvolumeclaims/data-sql-0", "full");
    await post(core("persistentvolumeclaims", "full"), { metadata: { name: "data-sql-0" }, spec: CLAIM });
    await patch(claim, { metadata: { finalizers: null } }, SYSTEM);
    for (const name of ["sql", "cache"]) await post(apps("statefulsets", "full"), workload(name));
    const id = await deleteNamespace(
      "full",
      claim,
      apps("statefulsets/sql", "full"),
      apps("statefulsets/cache", "full"),
    );
    const rejecting: Send = (method, path, body) =>
      path.includes("claims") ? Promise.reject(new TriremeError("Forbidden", "denied")) : send(method, path, body);
    await expect(runUndo(rejecting, await planUndo(send, id))).rejects.toThrow("denied");
    expect(stepsOf(await planUndo(send, id))).toEqual([
      "create PersistentVolumeClaim/data-sql-0",
      "create StatefulSet/sql",
    ]);
  });

  it("writes to a restored namespace, but not to a new one of the same name", async () => {
    await post("/api/v1/namespaces", { metadata: { name: "reused" } });
    await post(core("secrets", "reused"), { metadata: { name: "old-key" } });
    await request("DELETE", core("secrets/old-key", "reused"));
    await runUndo(send, await planUndo(send, await deleteNamespace("reused")));
    expect(stepsOf(await planLast("old-key"))).toEqual(["create Secret/old-key"]);
    await deleteNamespace("reused");
    await post("/api/v1/namespaces", { metadata: { name: "reused" } });
    expect((await planLast("old-key")).conflicts).toEqual([expect.stringContaining("deleted and created again")]);
  });

  it("restores collected objects with their new owner, and continues after a failure", async () => {
    const owner = await post(apps("deployments"), workload("api"));
    await post(apps("replicasets"), workload("api-1", "web:1", { ownerReferences: ownedBy(owner, true) }));
    const map = await post(core("configmaps"), { metadata: { name: "api-map", ownerReferences: ownedBy(owner) } });
    await post(core("secrets"), { metadata: { name: "api-key", ownerReferences: ownedBy(map) } });
    await request("DELETE", apps("deployments/api"));
    for (const path of [apps("replicasets/api-1"), core("configmaps/api-map"), core("secrets/api-key")])
      await collect(path);
    const plan = await planLast("api");
    expect(stepsOf(plan)).toEqual(["create Deployment/api", "create ConfigMap/api-map", "create Secret/api-key"]);
    const failing: Send = (method, path, body) =>
      path.includes("secrets") ? Promise.reject(new Error("cut")) : send(method, path, body);
    await expect(runUndo(failing, plan)).rejects.toThrow("cut");
    const rest = await planUndo(send, plan.change.id);
    expect(stepsOf(rest)).toEqual(["create Secret/api-key"]);
    await runUndo(send, rest);
    const restored = await get(core("configmaps/api-map"));
    expect(restored.metadata.ownerReferences).toEqual(ownedBy(await get(apps("deployments/api"))));
    expect((await get(core("secrets/api-key"))).metadata.ownerReferences).toEqual(ownedBy(restored));
  });

  it("restores a Namespace with its content once it is gone", async () => {
    const namespace = await post("/api/v1/namespaces", { metadata: { name: "shop" } });
    const set = await post(apps("statefulsets", "shop"), workload("db"));
    const volumeName = "pvc-00000000-0000-0000-0000-000000000001";
    const metadata = { name: "data", ownerReferences: ownedBy(set, true) };
    const claim = await post(core("persistentvolumeclaims", "shop"), { metadata, spec: { ...CLAIM, volumeName } });
    await patch(core("persistentvolumeclaims/data", "shop"), { metadata: { finalizers: null } }, SYSTEM);
    await post(core("secrets", "shop"), { metadata: { name: "key" } });
    await patch(core("serviceaccounts/default", "shop"), { imagePullSecrets: [{ name: "key" }] });
    await request("DELETE", "/api/v1/namespaces/shop");
    expect(await planLast("shop")).toMatchObject({ isWaiting: true, steps: [] });
    await collect(apps("statefulsets/db", "shop"));
    for (const path of ["persistentvolumeclaims/data", "secrets/key", "serviceaccounts/default"])
      await collect(core(path, "shop"));
    await request(
      "PUT",
      "/api/v1/namespaces/shop/finalize",
      { ...(await get("/api/v1/namespaces/shop")), spec: {} },
      SYSTEM,
    );
    expect((await planLast("key")).conflicts).toEqual([expect.stringContaining("deleted")]);

    const plan = await planLast("shop");
    expect(stepsOf(plan)).toEqual([
      "create Namespace/shop",
      "create PersistentVolumeClaim/data",
      "create ServiceAccount/default",
      "create Secret/key",
      "create StatefulSet/db",
    ]);
    expect(plan.losses).toContainEqual(expect.stringContaining("shop/data starts empty"));
    await runUndo(send, plan);
    expect((await get("/api/v1/namespaces/shop")).metadata.annotations[RESTORED_FROM]).toBe(namespace.metadata.uid);
    expect((await get(core("serviceaccounts/default", "shop"))).imagePullSecrets).toEqual([{ name: "key" }]);
    expect((await get(core("persistentvolumeclaims/data", "shop"))).metadata).toMatchObject({
      annotations: { [RESTORED_FROM]: claim.metadata.uid },
      ownerReferences: ownedBy(await get(apps("statefulsets/db", "shop")), true),
    });
    expect((await planUndo(send, plan.change.id)).conflicts).toEqual(["Namespace shop has already been restored."]);
  });

  it("restores a definition with its custom resources", async () => {
    const definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
    const versions = [{ name: "v1", served: true, storage: true, schema }];
    const spec = { group: "example.com", scope: "Namespaced", names: { plural: "jobs", kind: "Job" }, versions };
    await post(definitions, { metadata: { name: "jobs.example.com" }, spec });
    const jobs = "/apis/example.com/v1/namespaces/default/jobs";
    const content = { spec: { selector: "a" }, status: { note: "data" } };
    const job = { apiVersion: "example.com/v1", kind: "Job", metadata: { name: "custom" }, ...content };
    await vi.waitFor(() => post(jobs, job), 10_000);
    await patch(`${jobs}/custom`, { spec: { selector: "b" }, status: { note: "edited" } });
    await undoLast("custom");
    expect(await get(`${jobs}/custom`)).toMatchObject(job);
    await post("/api/v1/namespaces", { metadata: { name: "left" } });
    await post(jobs.replace("default", "left"), { ...job, metadata: { name: "private" } });
    expect((await planLast("jobs.example.com")).conflicts).toEqual([expect.stringContaining("Job default/custom")]);
    await request("DELETE", `${definitions}/jobs.example.com`);
    await vi.waitFor(() => expect(get(`${definitions}/jobs.example.com`)).rejects.toThrow("not found"), 10_000);
    await deleteNamespace("left");
    await post("/api/v1/namespaces", { metadata: { name: "left" } });
    const plan = await planLast("jobs.example.com");
    expect(stepsOf(plan)).not.toContain("create Job/private");
    await runUndo(send, plan);
    expect(await get(`${jobs}/custom`)).toMatchObject(job);
  });

  it("gives a Service the addresses that are still free", async () => {
    const service = (name: string, spec = {}) => ({
      metadata: { name },
      spec: { type: "NodePort", ports: [{ port: 80 }], ...spec },
    });
    const { spec } = await post(core("services"), service("front"));
    await request("DELETE", core("services/front"));
    await post(core("services"), service("thief", { type: "ClusterIP", clusterIP: spec.clusterIP }));
    expect(await undoLast("front")).toEqual([expect.stringContaining("new clusterIP")]);
    expect((await get(core("services/front"))).spec.ports).toEqual(spec.ports);
  });

  it("gives a Job a new selector", async () => {
    const jobs = "/apis/batch/v1/namespaces/default/jobs";
    const template = { spec: { restartPolicy: "Never", containers: [{ name: "c", image: "x" }] } };
    await post(jobs, { metadata: { name: "once" }, spec: { template } });
    await request("DELETE", `${jobs}/once?propagationPolicy=Background`);
    await undoLast("once");
    const { metadata, spec } = await get(`${jobs}/once`);
    expect(Object.values(spec.selector.matchLabels)).toEqual([metadata.uid]);
  });

  it("is refused if the name has been taken", async () => {
    await post(core("configmaps"), configMap("taken", { a: "1" }));
    await request("DELETE", core("configmaps/taken"));
    const plan = await planLast("taken");
    await post(core("configmaps"), configMap("taken", { a: "2" }));
    await expect(runUndo(send, plan)).rejects.toThrow("has changed since");
    expect((await planUndo(send, plan.change.id)).conflicts).toEqual([expect.stringContaining("created again")]);
  });
});

describe("an undo returns the claims that were collected", () => {
  const volumeName = "pvc-00000000-0000-0000-0000-000000000002";
  const claimOf = async (name: string, owner: Any): Promise<Any> => {
    const metadata = { name, ownerReferences: ownedBy(owner, true) };
    const claim = await post(core("persistentvolumeclaims"), { metadata, spec: { ...CLAIM, volumeName } });
    await patch(core(`persistentvolumeclaims/${name}`), { metadata: { finalizers: null } }, SYSTEM);
    return claim;
  };
  const pod = (name: string) => ({ apiVersion: "v1", kind: "Pod", metadata: { name, uid: `uid-${name}` } });

  it("after a scale-down, before the pods return", async () => {
    const { metadata, spec } = workload("rows");
    const persistentVolumeClaimRetentionPolicy = { whenScaled: "Delete" };
    await post(apps("statefulsets"), { metadata, spec: { ...spec, persistentVolumeClaimRetentionPolicy } });
    await patch(apps("statefulsets/rows/scale"), { spec: { replicas: 0 } });
    const claim = await claimOf("data-rows-0", pod("rows-0"));
    expect(await planLast("rows")).toMatchObject({ isWaiting: true, steps: [] });
    await claimOf("rows-0-scratch", pod("rows-0"));
    await claimOf("data-other-rows-0", pod("other-rows-0"));
    for (const name of ["data-rows-0", "rows-0-scratch", "data-other-rows-0"])
      await collect(core(`persistentvolumeclaims/${name}`));
    const plan = await planLast("rows");
    expect(stepsOf(plan)).toEqual(["create PersistentVolumeClaim/data-rows-0", "update StatefulSet/rows"]);
    await runUndo(send, plan);
    const restored = (await get(core("persistentvolumeclaims/data-rows-0"))).metadata;
    expect([restored.annotations[RESTORED_FROM], restored.ownerReferences]).toEqual([claim.metadata.uid, undefined]);
    expect((await planLast("rows")).losses).toEqual([expect.stringContaining("deletes the claims")]);
  });

  it("after a deletion, also if the collection has not begun", async () => {
    const owner = await post(core("configmaps"), configMap("database", {}));
    const set = await post(apps("statefulsets"), workload("owned", "db:1", { ownerReferences: ownedBy(owner) }));
    await claimOf("data-owned-0", set);
    await request("DELETE", core("configmaps/database"));
    for (const path of [apps("statefulsets/owned"), core("persistentvolumeclaims/data-owned-0")]) {
      expect(await planLast("database")).toMatchObject({ isWaiting: true, steps: [] });
      await collect(path);
    }
    expect(stepsOf(await planLast("database"))).toContain("create PersistentVolumeClaim/data-owned-0");
  });
});

describe("the undo of a command", () => {
  const by = (id: string, headers = {}) => ({
    headers: { ...commandHeaders({ id, name: "kubectl apply" }), ...headers },
  });

  it("reverts all its writes or none, and not those of another user with the same id", async () => {
    const maps = core("configmaps", "whole");
    const other = { "impersonate-user": "other", "impersonate-group": "system:masters" };
    await request("POST", "/api/v1/namespaces", { metadata: { name: "whole" } }, by("one"));
    await request("POST", core("configmaps"), configMap("smuggled", {}), by("one", other));
    await request("POST", maps, configMap("part", { a: "1" }), by("one"));
    await request("PUT", `${maps}/part`, configMap("part", { a: "2" }), by("one"));
    const entries = groupByCommand((await readHistory(send, { command: "one", system: false })).entries);
    expect(entries.map(({ user, changes }) => `${user} ${changes.length}`)).toEqual(["other 1", "admin 3"]);
    const plan = await planUndo(send, entries[1]!.id);
    expect(stepsOf(plan)).toEqual(["delete ConfigMap/part", "delete Namespace/whole"]);

    await patch(`${maps}/part`, { data: { a: "3" } });
    expect(stepsOf(await planUndo(send, entries[1]!.id))).toEqual([]);
    await expect(runUndo(send, plan)).rejects.toThrow("skipped: 1");
    expect((await get("/api/v1/namespaces/whole")).metadata.deletionTimestamp).toBeUndefined();
  });

  it("restores no binding that was attached to an object, and no host of another namespace", async () => {
    const ingresses = (namespace: string) => `/apis/networking.k8s.io/v1/namespaces/${namespace}/ingresses`;
    const bindings = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings";
    const metadata = {
      name: "hidden",
      ownerReferences: ownedBy(await post(core("configmaps"), configMap("bait", {}))),
    };
    const spec = { rules: [{ host: "shop.example.com" }] };
    await post(ingresses("default"), { metadata, spec });
    await post(bindings, { metadata, roleRef: { kind: "ClusterRole", name: "edit" } });
    await request("DELETE", core("configmaps/bait"));
    for (const path of [ingresses("default"), bindings]) await collect(`${path}/hidden`);
    await post(ingresses("kube-public"), { metadata: { name: "owner" }, spec });
    expect(stepsOf(await planLast("bait"))).toEqual(["create ConfigMap/bait", "create Ingress/hidden"]);
    await expect(undoLast("bait")).rejects.toThrow("is in use");
  });
});

describe("the undo of a deletion of storage", () => {
  async function recreate(path: string): Promise<Any> {
    const { name } = (await patch(path, { metadata: { finalizers: null } }, SYSTEM)).metadata;
    await request("DELETE", path);
    await undoLast(name);
    return get(path);
  }

  it("brings back the snapshots of a volume, and nothing else of its record", async () => {
    const path = "/api/v1/persistentvolumes";
    const spec = { accessModes: CLAIM.accessModes, capacity: { storage: "1Gi" }, hostPath: { path: "/saved" } };
    await post(path, { metadata: { name: "saved" }, spec });
    const copies = { snapshots: [{ id: "0a", at: 1000 }] };
    await patch(`${path}/saved/status`, { status: { data: { epoch: 2, copies } } }, SYSTEM);
    expect((await recreate(`${path}/saved`)).status.data).toEqual({ copies });
  });

  it("drops the request of a claim, which would run again", async () => {
    const spec = { ...CLAIM, replace: { id: "r", source: "snapshot" } };
    expect(await post(core("persistentvolumeclaims"), { metadata: { name: "busy" }, spec })).toMatchObject({ spec });
    expect(await recreate(core("persistentvolumeclaims/busy"))).not.toHaveProperty("spec.replace");
  });
});
