/** Goal: a copy stays isolated for every caller, and its author gains nothing. Method: requests to a pipeline. */
import { type KubeObject, type Resource, resourceForKind } from "@trireme/api";
import {
  ADMITS_PUBLISHED,
  COPY_CONFIRMED,
  COPY_MARK,
  COPY_RESTORING,
  GRANTS,
  HOST_IP,
  ISOLATION_POLICY,
  NETWORKS,
  STORE_BUDGET,
  controllerUser,
  copyMarkFor,
} from "@trireme/contracts";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../testing/fixture.ts";
import { flowOf } from "../request/user.ts";

// oxlint-disable-next-line typescript/no-explicit-any
type Any = any;

const RBAC = "rbac.authorization.k8s.io";
const VERSIONS: Record<string, string> = {
  StorageClass: "storage.k8s.io/v1",
  ClusterRoleBinding: `${RBAC}/v1`,
  APIService: "apiregistration.k8s.io/v1",
  CronJob: "batch/v1",
  Ingress: "networking.k8s.io/v1",
  NetworkPolicy: "networking.k8s.io/v1",
  ProjectClone: "trireme.dev/v1",
  RoleBinding: `${RBAC}/v1`,
};
const CONTROLLER = callerNamed(controllerUser("clone-controller"));
const TENANT = callerNamed("ci");
const POD = { containers: [{ name: "c", image: "x:1" }] };
const STORAGE = { accessModes: ["ReadWriteOnce"], capacity: { storage: "1Gi" } };

let fixture: Fixture;
let mark = "";

function create(kind: string, path: string, { metadata, ...content }: Any = {}, caller = ADMIN): Promise<Any> {
  const [name, namespace] = path.split("/").toReversed();
  const object = { apiVersion: VERSIONS[kind] ?? "v1", kind, metadata: { name, namespace, ...metadata }, ...content };
  return fixture.create(object as KubeObject, caller);
}

function target(kind: string, path: string) {
  const [name = "", namespace] = path.split("/").toReversed();
  return { resource: resourceForKind(VERSIONS[kind] ?? "v1", kind) as Resource, namespace, name };
}

async function patch(kind: string, path: string, body: object, caller = ADMIN): Promise<Any> {
  return (await fixture.pipeline.patch(caller, target(kind, path), { type: "merge", body })).object;
}

const binding = (role: string, subject: object) => ({
  roleRef: { apiGroup: RBAC, kind: "ClusterRole", name: role },
  subjects: [subject],
});

/** Requests a copy of `blog`, creates its namespace as the controller does, and returns its mark. */
async function startCopy(name: string, caller = ADMIN, metadata = {}, spec = {}): Promise<string> {
  const text = JSON.stringify(copyMarkFor(await create("ProjectClone", `blog/${name}`, { metadata, spec }, caller)));
  await create("Namespace", name, { metadata: { annotations: { [COPY_MARK]: text } } }, CONTROLLER);
  return text;
}

beforeEach(async () => {
  fixture = await startPipeline();
  await create("Namespace", "blog");
  await create("RoleBinding", "blog/ci", binding("edit", { apiGroup: RBAC, kind: "User", name: "ci" }));
  mark = await startCopy("copy");
});
afterEach(() => fixture.stop());

it("limits a tenant to unprivileged names with its prefix, and needs the right to release", async () => {
  await create(
    "ClusterRoleBinding",
    "a",
    binding("admin", { kind: "ServiceAccount", namespace: "blog-ops", name: "a" }),
  );
  const clone = (path: string, user = "ci") => create("ProjectClone", path, { spec: {} }, callerNamed(user));
  expect((await clone("blog/blog-pr-1")).spec).toEqual({ ttlSeconds: 86_400 });
  await expect(clone("blog/shop")).rejects.toThrow('must begin with "blog-"');
  await expect(clone("blog/blog-ops")).rejects.toThrow("is reserved");
  await expect(create("ProjectClone", "blog/blog-x", { spec: {} }, callerNamed("viewer"))).rejects.toThrow();
  await expect(create("ProjectClone", "copy/copy-1", { spec: {} })).rejects.toThrow("is a copy");
  await expect(patch("ProjectClone", "blog/blog-pr-1", { spec: { allow: ["egress"] } })).rejects.toThrow("immutable");
});

it("keeps the name of a deleted project from a tenant while its deletion can be undone", async () => {
  const claimRef = { namespace: "blog-old", name: "data" };
  await create("PersistentVolume", "kept", { spec: { ...STORAGE, hostPath: { path: "/data" }, claimRef } });
  await create("Namespace", "blog-going", { metadata: { finalizers: ["example.com/wait"] } });
  await fixture.pipeline.delete(ADMIN, target("Namespace", "blog-going"), {});
  for (const name of ["blog-old", "blog-going"]) await expect(startCopy(name, TENANT)).rejects.toThrow("is reserved");
});

it("keeps what an administrator deploys out of a name that a tenant has taken, until it confirms the copy", async () => {
  const confirmed = { annotations: { [COPY_CONFIRMED]: "true" } };
  await startCopy("blog-admin", TENANT, confirmed);
  await patch("ProjectClone", "blog/blog-admin", { metadata: confirmed }, TENANT);
  await create(
    "RoleBinding",
    "blog-admin/ci",
    binding("edit", { apiGroup: RBAC, kind: "User", name: "ci" }),
    CONTROLLER,
  );
  await create("Secret", "blog-admin/bait", { metadata: { finalizers: ["example.com/wait"] } }, TENANT);
  const password = { stringData: { value: "secret" } };
  await expect(create("Secret", "blog-admin/db", password)).rejects.toThrow("tri clone blog blog-admin");
  await expect(patch("Secret", "blog-admin/bait", password)).rejects.toThrow("tri down -p blog-admin");
  await fixture.pipeline.delete(ADMIN, target("Secret", "blog-admin/bait"), {});
  await expect(patch("Secret", "blog-admin/bait", password)).rejects.toThrow("tri down -p blog-admin");
  await patch("Secret", "blog-admin/bait", { metadata: { finalizers: null } });

  await patch("ProjectClone", "blog/blog-admin", { spec: { ttlSeconds: 60 } });
  await patch("ProjectClone", "blog/blog-admin", { spec: { ttlSeconds: 90 } }, TENANT);
  await create("Secret", "blog-admin/db", password);
});

it("gives no rights, requests or labels to a name that a tenant has taken", async () => {
  await startCopy("blog-ops", TENANT);
  const account = { kind: "ServiceAccount", namespace: "blog-ops", name: "a" };
  const group = { apiGroup: RBAC, kind: "Group", name: "system:serviceaccounts:blog-ops" };
  const service = { namespace: "blog-ops", name: "a" };
  const spec = { group: "a.example", version: "v1", groupPriorityMinimum: 1, versionPriority: 1, service };
  for (const request of [
    () => create("ClusterRoleBinding", "a", binding("admin", account)),
    () => create("RoleBinding", "kube-system/a", binding("admin", group)),
    () => create("APIService", "v1.a.example", { spec }),
    () => patch("Namespace", "blog-ops", { metadata: { labels: { trusted: "true" } } }),
  ])
    await expect(request()).rejects.toThrow("tri clone blog blog-ops");
  await create("ClusterRoleBinding", "a", binding("admin", { ...account, namespace: "copy" }));
});

it("creates no copy whose name has got rights since its request", async () => {
  const text = JSON.stringify(copyMarkFor(await create("ProjectClone", "blog/blog-ops", { spec: {} }, TENANT)));
  await create(
    "ClusterRoleBinding",
    "a",
    binding("admin", { kind: "ServiceAccount", namespace: "blog-ops", name: "a" }),
  );
  const namespace = { metadata: { annotations: { [COPY_MARK]: text } } };
  await expect(create("Namespace", "blog-ops", namespace, CONTROLLER)).rejects.toThrow("is reserved");
});

it("charges the quota and the store budget of the project", async () => {
  const hard = { pods: "2" };
  const quota = await create("ResourceQuota", "blog/q", { spec: { hard } });
  const at = { ...target("ResourceQuota", "blog/q"), subresource: "status" };
  await fixture.pipeline.update(ADMIN, at, { ...quota, status: { hard, used: {} } }, {});
  for (const path of ["blog/a", "copy/a"]) await create("Pod", path, { spec: POD });
  for (const path of ["blog/b", "copy/b"])
    await expect(create("Pod", path, { spec: POD })).rejects.toThrow("exceeded quota");

  await patch("Namespace", "blog", { metadata: { annotations: { [GRANTS]: "", [STORE_BUDGET]: "150Ki" } } });
  const large = { data: { text: "x".repeat(100_000) } };
  await create("ConfigMap", "copy/a", large);
  for (const path of ["blog/b", "copy/b"]) await expect(create("ConfigMap", path, large)).rejects.toThrow("budget");
});

it("counts the requests of a copy's ServiceAccounts in the share of its project", async () => {
  await create("ServiceAccount", "copy/a");
  const request = { apiVersion: "authentication.k8s.io/v1", kind: "TokenRequest", metadata: { name: "a" }, spec: {} };
  const at = { ...target("ServiceAccount", "copy/a"), subresource: "token" };
  const { status } = (await fixture.pipeline.create(ADMIN, at, request, {})).object as Any;
  const { user } = await fixture.core.tokens.authenticate(status.token);
  expect(flowOf(user!).key).toBe("system:serviceaccounts:blog");
});

it("lets no policy admit anyone to a verification", async () => {
  await startCopy("verify", ADMIN, {}, { verify: true });
  const open = {
    metadata: { annotations: { [ADMITS_PUBLISHED]: "true" } },
    spec: { podSelector: {}, policyTypes: ["Ingress"], ingress: [{}] },
  };
  const { metadata, spec } = await create("NetworkPolicy", "verify/open", open);
  expect([spec.ingress, metadata.annotations?.[ADMITS_PUBLISHED]]).toEqual([undefined, undefined]);
  expect((await create("NetworkPolicy", "copy/open", open)).spec.ingress).toEqual([{}]);
});

it("bounds the ProjectClones of a project", async () => {
  for (let i = 0; i < 12; i++) await create("ProjectClone", `blog/blog-${i}`, { spec: {} });
  await expect(create("ProjectClone", "blog/blog-x", { spec: {} })).rejects.toThrow("has 13 ProjectClones");
});

it("lets no caller add, change or remove the mark of a namespace", async () => {
  const marked = { metadata: { annotations: { [COPY_MARK]: mark } } };
  expect((await create("Namespace", "forged", marked)).metadata.annotations?.[COPY_MARK]).toBeUndefined();
  expect((await patch("Namespace", "blog", marked)).metadata.annotations?.[COPY_MARK]).toBeUndefined();
  const unmarked = await patch("Namespace", "copy", { metadata: { annotations: { [COPY_MARK]: null } } });
  expect(unmarked.metadata.annotations[COPY_MARK]).toBe(mark);
});

it("keeps the controller out of all that is not a copy", async () => {
  await create("PersistentVolume", "data", { spec: { ...STORAGE, hostPath: { path: "/data" } } });
  for (const request of [
    () => create("Secret", "blog/a", {}, CONTROLLER),
    () => patch("PersistentVolume", "data", { metadata: { annotations: { [COPY_MARK]: mark } } }, CONTROLLER),
    () => fixture.pipeline.delete(CONTROLLER, target("Namespace", "blog"), {}),
    () => fixture.pipeline.delete(CONTROLLER, target("PersistentVolume", "data"), {}),
  ])
    await expect(request()).rejects.toThrow("changes only copies");
  await fixture.pipeline.delete(CONTROLLER, target("Namespace", "copy"), {});
});

it("admits no pod before the data is there, and none with access to its node", async () => {
  await patch("Namespace", "copy", { metadata: { annotations: { [COPY_RESTORING]: "true" } } });
  await expect(create("Pod", "copy/a", { spec: POD })).rejects.toThrow("does not have its data yet");
  await patch("Namespace", "copy", { metadata: { annotations: { [COPY_RESTORING]: null } } });
  const labels = { app: "a", "network.trireme.dev/proxy": "true" };
  expect((await create("Pod", "copy/a", { metadata: { labels }, spec: POD })).metadata.labels).toEqual({ app: "a" });
  await expect(create("Pod", "copy/b", { spec: { ...POD, hostNetwork: true } })).rejects.toThrow("hostNetwork");
  const volumes = [{ name: "disk", csi: { driver: "a.example" } }];
  await expect(create("Pod", "copy/b", { spec: { ...POD, volumes } })).rejects.toThrow("shares no storage");
});

it("keeps the isolation, and lets no other policy open it", async () => {
  const spec = { podSelector: {}, policyTypes: ["Egress"], egress: [{}] };
  expect((await create("NetworkPolicy", "copy/open", { spec })).spec.egress).toBeUndefined();
  const path = `copy/${ISOLATION_POLICY}`;
  await create("NetworkPolicy", path, { spec: { ...spec, egress: [] } }, CONTROLLER);
  await expect(patch("NetworkPolicy", path, { spec })).rejects.toThrow("isolates");
  await expect(fixture.pipeline.delete(ADMIN, target("NetworkPolicy", path), {})).rejects.toThrow("isolates");
});

it("gives a copy other hosts and ports, and suspends its schedules", async () => {
  const service = {
    metadata: { annotations: { [NETWORKS]: "proxy" } },
    spec: { type: "LoadBalancer", externalIPs: ["10.1.1.1"], ports: [{ name: "a", port: 80, nodePort: 30_080 }] },
  };
  const { metadata, spec } = await create("Service", "copy/web", service);
  expect([spec.type, spec.externalIPs, metadata.annotations?.[NETWORKS]]).toEqual(["NodePort", undefined, undefined]);
  expect(spec.ports[0].nodePort).not.toBe(30_080);
  expect((await patch("Service", "copy/web", service)).spec.ports).toEqual(spec.ports);

  const hosts = ["blog.example", "*.blog.example", "copy.blog.example"];
  const ingress = await create("Ingress", "copy/web", {
    metadata: { annotations: { "kubernetes.io/tls-acme": "true" } },
    spec: { rules: [...hosts.map((host) => ({ host })), {}], tls: [{ hosts: ["blog.example"] }] },
  });
  const renamed = ["copy.blog.example", "*.copy.blog.example", "copy.blog.example", "copy.localhost"];
  expect(ingress.spec.rules.map(({ host }: Any) => host)).toEqual(renamed);
  expect([ingress.spec.tls[0].hosts, ingress.metadata.annotations ?? {}]).toEqual([["copy.blog.example"], {}]);

  const jobTemplate = { spec: { template: { spec: { ...POD, restartPolicy: "Never" } } } };
  expect((await create("CronJob", "copy/a", { spec: { schedule: "* * * * *", jobTemplate } })).spec.suspend).toBe(true);
});

it("gives a copy the built-in class while an add-on has the name local-path", async () => {
  await patch("StorageClass", "local-path", { provisioner: "rancher.io/local-path" });
  await create("PersistentVolumeClaim", "copy/own", { spec: { resources: { requests: STORAGE.capacity } } });
  await fixture.pipeline.delete(ADMIN, target("StorageClass", "local-path"), {});
  const { spec } = await patch("PersistentVolumeClaim", "copy/own", { spec: { storageClassName: "local-path" } });
  expect(spec.storageClassName).toBe("trireme-local-path");
});

it("binds no folder or volume of anyone else to a copy", async () => {
  const wanted = { accessModes: ["ReadWriteMany"], resources: { requests: STORAGE.capacity }, volumeName: "data" };
  const { spec } = await create("PersistentVolumeClaim", "copy/data", { spec: { ...wanted, storageClassName: "nfs" } });
  expect([spec.storageClassName, spec.volumeName]).toEqual(["local-path", undefined]);
  const folder = { ...STORAGE, hostPath: { path: "/data" } };
  const claimRef = { namespace: "copy", name: "data" };
  await expect(create("PersistentVolume", "new", { spec: { ...folder, claimRef } })).rejects.toThrow(
    "shares no folder",
  );
  await create("PersistentVolume", "old", { spec: folder });
  await expect(patch("PersistentVolume", "old", { spec: { claimRef } })).rejects.toThrow("shares no folder");
});

it("keeps a shared folder read-only", async () => {
  const spec = { ...STORAGE, hostPath: { path: "/data" }, claimRef: { namespace: "copy", name: "data" } };
  const mode = (value: string | null) => ({ metadata: { annotations: { "trireme.dev/read-only": value } } });
  await create("PersistentVolume", "shared", { ...mode("true"), spec }, CONTROLLER);
  await expect(patch("PersistentVolume", "shared", mode(null))).rejects.toThrow("only reads");
});

it("applies the grants of a project to a copy that is older than they are", async () => {
  await patch("Namespace", "blog", { metadata: { annotations: { [GRANTS]: "" } } });
  const metadata = { annotations: { [HOST_IP]: "127.0.0.1" } };
  const service = { metadata, spec: { type: "NodePort", ports: [{ port: 80 }] } };
  await expect(create("Service", "copy/web", service, CONTROLLER)).rejects.toThrow("127.0.0.1:80/TCP is reserved");
});
