/** Goal: the requests of each step, their order, and the outcome of a check. Method: a fake API that records them. */
import * as api from "@trireme/api";
import type { UsageCache } from "@trireme/bus";
import { type ApiClient, projectStore, pushedImageKey } from "@trireme/client";
import * as contracts from "@trireme/contracts";
import { decodeVersion, encodeVersion } from "@trireme/release";
import { once } from "node:events";
import { type AddressInfo, connect } from "node:net";
import { setImmediate } from "node:timers/promises";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { WebSocketServer } from "ws";
import { FakeCluster } from "../../../testing/fake-api.ts";
import type { ControllerContext } from "../../shared/context.ts";
import { CloneController } from "./controller.ts";
import { Copier } from "./copier.ts";
import { VerificationScheduler } from "./scheduler.ts";

const { BACKUP_HOOKS, COPY_MARK, COPY_RESTORING, NAME_LABEL, RESTORE_SOURCE } = contracts;
const RESTORED = { phase: "Starting", conditions: [{ type: "Restored", status: "True" }] };

let cluster: FakeCluster;
let context: ControllerContext;
let controller: CloneController;
/** The writes, except those of a status, and the body of the last one by its line. */
let writes: string[];
let bodies: Record<string, unknown>;
let execPort: number;
let logs: { status: number; body: string };

function put(resource: object, key: string, content = {}, metadata = {}): api.KubeObject {
  const [name = "", namespace] = key.split("/").toReversed();
  return cluster.put(resource as api.Resource, {
    metadata: { name, ...(namespace && { namespace }), ...metadata },
    ...content,
  });
}

function recording(resource: api.Resource, namespace?: string) {
  const real = cluster.context.client.resource(resource, namespace);
  const record = (verb: string, name: string, body?: unknown): void => {
    writes.push(`${verb} ${resource.kind} ${namespace ?? ""}/${name}`);
    bodies[writes.at(-1)!] = body;
  };
  return {
    ...real,
    list: async () => ({
      items: cluster
        .list(resource.resource)
        .filter((one) => one.metadata.namespace === namespace)
        .map((one) => ({ ...one, kind: resource.kind })),
    }),
    create: (object: api.KubeObject) => {
      record("create", object.metadata.name, object);
      return real.create(object);
    },
    patch: async (name: string, { body }: { body: unknown }) => record("patch", name, body),
    delete: async (name: string) => record("delete", name),
  };
}

function addClone(spec: object, status: object): void {
  const startTime = api.formatTime(cluster.clock.now());
  const content = {
    spec: { ttlSeconds: 3600, ...spec },
    status: { phase: "Restoring", namespaceUID: "n", revision: 1, startTime, ...status },
  };
  const clone = put(api.PROJECTCLONES, "blog/copy", content, { creationTimestamp: startTime }) as api.ProjectClone;
  const annotations = { [COPY_MARK]: JSON.stringify(contracts.copyMarkFor(clone)) };
  put(api.NAMESPACES, "copy", {}, { uid: "n", annotations });
}

function addVolume(namespace: string, annotations = {}, status = {}): void {
  const spec = { volumeName: `${namespace}-pv` };
  const { uid } = put(api.PERSISTENTVOLUMECLAIMS, `${namespace}/data`, { spec, status }).metadata;
  put(api.PERSISTENTVOLUMES, spec.volumeName, { spec: { claimRef: { uid } } }, { annotations });
}

async function step(): Promise<string[]> {
  writes = [];
  cluster.deliver();
  await controller.reconcile("blog/copy");
  return writes;
}

const statusOf = () => (cluster.list("projectclones")[0] as api.ProjectClone).status!;

beforeEach(() => {
  cluster = new FakeCluster();
  writes = [];
  bodies = {};
  logs = { status: 200, body: "ready" };
  const createConnection = () => connect(execPort, "127.0.0.1");
  const streaming = { currentServer: "server", upgradeOptions: () => ({ createConnection }) };
  const raw = async () => ({ ...logs, body: Buffer.from(logs.body) });
  context = { ...cluster.context, client: { resource: recording, raw, ...streaming } as unknown as ApiClient };
  controller = new CloneController(context);
});

it("isolates a copy before its claims, fills only an empty volume, and withdraws its grant", async () => {
  addVolume("blog");
  addClone({}, { volumes: [{ name: "data", snapshot: "s1", node: "n1" }] });
  expect(await step()).toEqual(["create NetworkPolicy copy/tri.isolation", "create PersistentVolumeClaim copy/data"]);
  const annotated = async (): Promise<unknown> =>
    (await step()).map((line) => [line, (bodies[line] as api.KubeObject).metadata.annotations]);
  addVolume("copy");
  expect(await annotated()).toEqual([["patch PersistentVolume /copy-pv", { [RESTORE_SOURCE]: "blog/data" }]]);
  addVolume("copy", { [RESTORE_SOURCE]: "blog/data" });
  const replace = { id: "copy", source: "snapshot", ref: "s1", ifEmpty: true };
  expect(await step()).toEqual(["patch PersistentVolumeClaim copy/data"]);
  expect(bodies[writes[0]!]).toHaveProperty("spec", { replace: contracts.replacing(api.ReplaceRequest, replace) });
  addVolume("copy", { [RESTORE_SOURCE]: "blog/data" }, { data: { progress: { id: "copy", phase: "Done" } } });
  expect(await annotated()).toEqual([["patch PersistentVolume /copy-pv", { [RESTORE_SOURCE]: null }]]);
});

it("copies no claim that names the volume of someone else, and times out after 20 s", async () => {
  addVolume("shop");
  put(api.PERSISTENTVOLUMECLAIMS, "blog/data", { spec: { volumeName: "shop-pv" } });
  addClone({}, { volumes: [{ name: "data", snapshot: "s1", node: "n1" }] });
  expect([await step(), statusOf().phase]).toEqual([[], "Restoring"]);
  cluster.clock.advance(20_000);
  expect([await step(), statusOf().phase]).toEqual([[], "Failed"]);
});

it("refuses to copy a project without a good release", async () => {
  addClone({}, {});
  const status = await new Copier(context, cluster.list("projectclones")[0] as api.ProjectClone).plan();
  expect(status).toMatchObject({ phase: "Refused", fix: expect.stringContaining("tri up") });
});

it("admits pods only once the copy has its isolation, policies and Secrets", async () => {
  const pulled = `db:pulled-sha256.${"1".repeat(64)}`;
  const db = { image: "db:1", reference: `db:1@sha256:${"1".repeat(64)}`, architectures: [], config: {} };
  const version = { name: "blog", objects: [], inactive: [], pins: { db } };
  const { source, secrets } = await encodeVersion(projectStore(context.client, "blog"), version);
  for (const secret of secrets) cluster.put(api.SECRETS, secret);
  put(api.PROJECTS, "blog/blog", { status: { revisions: [{ ...source, revision: 1 }] } });
  put(api.SECRETS, "blog/pull", { type: "kubernetes.io/dockerconfigjson" });
  put(api.RESOURCEQUOTAS, "blog/quota");
  for (const image of [
    "blog.trireme.local/web:1",
    "blog.trireme.local/web:1-sha256.111111111111",
    `blog.trireme.local/${pulled}`,
    "shop.trireme.local/web:1",
  ])
    put(api.PUSHEDIMAGES, pushedImageKey(image), { spec: { image, digest: "d" } });
  put(api.NETWORKPOLICIES, "blog/own", { spec: {} });
  addClone({}, {});
  expect(await step()).toEqual([
    "create NetworkPolicy copy/tri.isolation",
    "create NetworkPolicy copy/own",
    "create Secret copy/pull",
    `create PushedImage /${pushedImageKey("copy.trireme.local/web:1")}`,
    `create PushedImage /${pushedImageKey(`copy.trireme.local/${pulled}`)}`,
    expect.stringContaining("create Secret copy/tri.revision."),
    "patch Namespace /copy",
    "create Project copy/copy",
  ]);
  expect(bodies["patch Namespace /copy"]).toEqual({ metadata: { uid: "n", annotations: { [COPY_RESTORING]: null } } });
});

it("admits to a copy only the clients that its project admits now", async () => {
  const [allowlist, auth, rewrite] = ["allowlist-source-range", "auth-secret", "rewrite-target"].map(
    (name) => contracts.NGINX_PREFIX + name,
  ) as [string, string, string];
  const member = (resource: api.Resource, name: string, spec: object, annotations = {}) => ({
    apiVersion: api.apiVersionOf(resource),
    kind: resource.kind,
    spec,
    metadata: { name, namespace: "blog", annotations },
  });
  const published = { type: "LoadBalancer", ports: [{ port: 5432 }] };
  const selector = (name: string) => ({
    matchExpressions: [{ key: contracts.PART_OF_LABEL, operator: "In", values: [name] }],
  });
  const objects = [
    ...["field", "annotated", "open"].map((name) => member(api.SERVICES, name, published)),
    member(api.INGRESSES, "web", { rules: [{ host: "blog.example" }] }),
    member(api.NETWORKPOLICIES, "db", {}, { [api.ADMITS_PUBLISHED]: "true" }),
  ];
  const store = (name: string) => projectStore(context.client, name);
  const { source, secrets } = await encodeVersion(store("blog"), { name: "blog", objects, inactive: [] });
  for (const secret of secrets) cluster.put(api.SECRETS, secret);
  put(api.PROJECTS, "blog/blog", { status: { revisions: [{ ...source, revision: 1 }] } });
  put(api.SERVICES, "blog/field", { spec: { ...published, loadBalancerSourceRanges: ["192.0.2.0/24"] } });
  const ranges = { "service.beta.kubernetes.io/load-balancer-source-ranges": "192.0.2.0/24" };
  put(api.SERVICES, "blog/annotated", { spec: published }, { annotations: ranges });
  put(api.SERVICES, "blog/open", { spec: published });
  const restrictions = { [allowlist]: "192.0.2.0/24", [auth]: "users" };
  put(api.INGRESSES, "blog/web", { spec: {} }, { annotations: { ...restrictions, [rewrite]: "/new" } });
  put(api.SECRETS, "blog/users");
  put(api.NETWORKPOLICIES, "blog/db", { spec: { podSelector: selector("blog") } });
  addClone({}, {});
  const created = await step();
  const stored = created.flatMap((line) => (line.includes("tri.revision.") ? (bodies[line] as api.Secret) : []));
  const { spec } = bodies["create Project copy/copy"] as api.Project;
  const copy = (await decodeVersion(store("copy"), stored, spec.source!)) as unknown as { objects: api.Service[] };
  const [ingress, policy] = copy.objects.slice(3);
  expect.soft(copy.objects.slice(0, 3).map((one) => one.spec.type)).toEqual(["ClusterIP", "ClusterIP", "NodePort"]);
  expect.soft(ingress!.metadata.annotations).toEqual(restrictions);
  expect.soft(created).toContain("create Secret copy/users");
  expect.soft(policy!.metadata.annotations).toEqual({});
  expect.soft(policy!.spec).toEqual({ podSelector: selector("copy") });
});

it("passes on the roles of the project while they last, and no others", async () => {
  const binding = (name: string) => ({
    roleRef: { kind: "ClusterRole", name },
    subjects: [{ kind: "User", name: "ann" }],
  });
  addClone({}, RESTORED);
  put(api.ROLEBINDINGS, "blog/ann", binding("edit"));
  put(api.ROLEBINDINGS, "blog/root", binding("cluster-admin"));
  put(api.ROLEBINDINGS, "copy/own", binding("view"));
  expect(await step()).toEqual(["create RoleBinding copy/ann"]);
  const created = bodies["create RoleBinding copy/ann"] as api.RoleBinding;
  cluster.put(api.ROLEBINDINGS, { ...created, metadata: { ...created.metadata, namespace: "copy" } });
  expect(await step()).toEqual([]);
  cluster.remove(api.ROLEBINDINGS, "blog", "ann");
  expect(await step()).toEqual(["delete RoleBinding copy/ann"]);
});

describe("a verification", () => {
  const labels = { [NAME_LABEL]: "db" };
  const checked = { labels, annotations: { [BACKUP_HOOKS.check]: "true" } };
  const spec = { containers: [{ name: "db" }], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] };

  async function outcome(snapshot = "s1"): Promise<string> {
    addClone({ verify: true }, { ...RESTORED, volumes: [{ name: "data", node: "n1", snapshot }] });
    const status = { phase: "Succeeded", conditions: [{ type: "Finished", status: "True" }] };
    put(api.PROJECTS, "copy/copy", { status });
    while (statusOf().completionTime === undefined) await step().then(() => setImmediate());
    return `${statusOf().phase}: ${statusOf().message ?? ""}`;
  }

  it("succeeds on a quiet log, and fails on a new database that should have data", async () => {
    put(api.PODS, "copy/db-0", { spec }, { labels });
    expect(await outcome()).toBe("Verified: ");
    await step();
    logs = { status: 200, body: "Initializing database files" };
    expect(await outcome()).toMatch(/^Failed: db found no database/);
    await step();
    expect(await outcome("")).toBe("Verified: ");
    await step();
    logs = { status: 502, body: "no node" };
    expect(await outcome()).toMatch(/^Inconclusive: the copy could not be checked/);
  });

  it.each([
    [{ status: "Success" }, "Verified: "],
    [{ status: "Failure", message: "exit code 1" }, "Failed: the check of db failed: exit code 1\n  no orders"],
    [undefined, "Inconclusive: the copy could not be checked: the connection to the pod was lost"],
  ])("has the outcome of its check: %j", async (status, expected) => {
    const server = new WebSocketServer({ host: "127.0.0.1", port: 0 }).on("connection", (socket) => {
      socket.send(Buffer.from("\u0001no orders"));
      if (status) socket.send(Buffer.from(`\u0003${JSON.stringify(status)}`));
      socket.close();
    });
    onTestFinished(() => server.close());
    await once(server, "listening");
    execPort = (server.address() as AddressInfo).port;
    put(api.STATEFULSETS, "copy/db", { spec: { template: { metadata: checked, spec } } });
    put(api.PODS, "copy/db-0", { spec }, checked);
    expect(await outcome()).toBe(expected);
  });

  it("is inconclusive if a service with a check has no pod", async () => {
    put(api.STATEFULSETS, "copy/db", { spec: { template: { metadata: checked, spec } } });
    put(api.PODS, "copy/db-0", { spec }, { ...checked, deletionTimestamp: "2026-11-22T10:00:00Z" });
    expect(await outcome()).toMatch(/^Inconclusive: the check of db did not run/);
  });

  it("is requested once in an interval, unless the setting or the project turns that off", async () => {
    const settings = (days: string): unknown => {
      const { name, namespace } = contracts.SETTINGS_CONFIGMAP;
      const data = { "backup.repository": "/backups", "backup.verify-days": days };
      put(api.CONFIGMAPS, `${namespace}/${name}`, { data });
      return cluster.deliver();
    };
    put(api.PROJECTS, "blog/blog", { spec: {} }, { creationTimestamp: "2026-01-01T00:00:00Z" });
    put(api.NODES, "n1", { status: { conditions: [{ type: "Ready", status: "True" }] } });
    const copies = { snapshots: [{ id: "s", at: Date.parse("2026-11-22T09:00:00Z"), bytes: 100 }] };
    const volume = { spec: { claimRef: { namespace: "blog" } }, status: { phase: "Bound", data: { copies } } };
    put(api.PERSISTENTVOLUMES, "pv", volume, {
      labels: { [api.HOSTNAME_LABEL]: "n1" },
      annotations: { "pv.kubernetes.io/provisioned-by": contracts.LOCAL_PATH_PROVISIONER },
    });
    const usage = { node: () => ({ disk: { usedBytes: 0, capacityBytes: 1000 } }) } as unknown as UsageCache;
    const scheduler = new VerificationScheduler(context, usage);
    settings("0");
    expect([await scheduler.reconcile(), writes]).toEqual([undefined, []]);
    put(api.DEPLOYMENTS, "blog/web", {}, { annotations: { [api.BACKUP_VERIFY]: "false" } });
    settings("7");
    await scheduler.reconcile();
    expect(writes).toEqual([]);
    cluster.remove(api.DEPLOYMENTS, "blog", "web");
    cluster.deliver();
    for (let i = 0; i < 2; i++) {
      expect(await scheduler.reconcile()).toEqual({ requeueAfterMs: 1_800_000 });
      cluster.clock.advance(1000);
    }
    expect(cluster.list("projectclones")).toMatchObject([{ spec: { verify: true } }]);
  });
});
