/**
 * Goal: every kind can be created, read, listed, watched, changed and deleted, alone and as a collection, as
 * Kubernetes' conformance tests require. Method: one valid object of each served kind goes through all verbs and
 * subresources of its resource.
 */
import { readFileSync } from "node:fs";
import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, type IncomingHttpHeaders, connect } from "node:http2";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { type KubeObject, type Resource, SERVED_RESOURCES, apiVersionOf, resourceForKind } from "@trireme/api";
import { pushedImageKey } from "@trireme/client";
import { createRequest, createSigningKey, readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";

let server: ServerFixture;
let session: ClientHttp2Session;
beforeAll(async () => {
  server = await startServer();
  const ca = readFileSync(join(server.dir, "ca.crt"));
  session = connect(`https://127.0.0.1:${server.ports.rest}`, { ca, ...readKeyPair(server.dir, "admin") });
});
afterAll(async () => {
  session.close();
  await server.stop();
});

const devices = { requests: [{ name: "a", exactly: { deviceClassName: "gpu" } }] };
const labels = { app: "a" };
const selector = { matchLabels: labels };
const containers = [{ name: "c", image: "x:1" }];
const template = { metadata: { labels }, spec: { containers } };
const task = { template: { spec: { containers, restartPolicy: "Never" } } };
const rule = { operations: ["CREATE"], apiGroups: [""], apiVersions: ["v1"], resources: ["secrets"] };
const webhook = {
  name: "a.example.com",
  clientConfig: { url: "https://127.0.0.1:1/" },
  sideEffects: "None",
  admissionReviewVersions: ["v1"],
  rules: [rule],
  failurePolicy: "Ignore",
};
const flows = {
  priorityLevelConfiguration: { name: "none" },
  rules: [
    {
      subjects: [{ kind: "User", user: { name: "jane" } }],
      resourceRules: [{ verbs: ["*"], apiGroups: ["*"], resources: ["*"], clusterScope: true }],
    },
  ],
};
const conditions = [
  { type: "Test", status: "True", reason: "A", message: "m", lastTransitionTime: "2026-01-01T00:00:00Z" },
];
const target = { apiVersion: "apps/v1", kind: "Deployment", name: "a" };
const regarding = { kind: "Pod", namespace: "default", name: "a" };
const request = Buffer.from(await createRequest({ cn: "jane" }, await createSigningKey())).toString("base64");
const ADDRESS = { ip: "192.0.2.1" };
const RBAC = "rbac.authorization.k8s.io";

const definition = {
  metadata: { name: "tests.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { plural: "tests", kind: "Test" },
    versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }],
  },
};

/** A valid object of each kind, plus a valid status for kinds without status conditions. */
const OBJECTS: readonly [string, string, object, object?][] = [
  ["v1", "Namespace", {}],
  [
    "v1",
    "Pod",
    {
      spec: {
        automountServiceAccountToken: false,
        containers,
        volumes: [{ name: "v", csi: { driver: "example.com" } }],
      },
    },
  ],
  [
    "v1",
    "Service",
    { spec: { ports: [{ port: 80 }] } },
    { loadBalancer: { ingress: [{ ...ADDRESS, ipMode: "VIP" }] } },
  ],
  ["v1", "ConfigMap", { data: { a: "b" } }],
  ["v1", "Secret", { data: { a: "Yg==" } }],
  ["v1", "ServiceAccount", {}],
  ["v1", "Node", {}],
  ["v1", "Event", { involvedObject: regarding, reason: "A", message: "m", type: "Normal" }],
  [
    "v1",
    "PersistentVolume",
    { spec: { capacity: { storage: "1Gi" }, accessModes: ["ReadWriteOnce"], hostPath: { path: "/a" } } },
    { phase: "Available", message: "m" },
  ],
  [
    "v1",
    "PersistentVolumeClaim",
    { spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } } },
  ],
  ["v1", "LimitRange", { spec: { limits: [{ type: "Container", max: { cpu: "1" } }] } }],
  ["v1", "ResourceQuota", { spec: { hard: { "count/leases.coordination.k8s.io": "100" } } }, { hard: { pods: "5" } }],
  ["v1", "ReplicationController", { spec: { template, replicas: 0 } }],
  ["v1", "PodTemplate", { template }],
  ["v1", "Endpoints", { subsets: [{ addresses: [ADDRESS], ports: [{ port: 80 }] }] }],
  ["apps/v1", "Deployment", { spec: { selector, template, replicas: 0 } }],
  ["apps/v1", "ReplicaSet", { spec: { selector, template, replicas: 0 } }],
  ["apps/v1", "DaemonSet", { spec: { selector, template } }],
  ["apps/v1", "StatefulSet", { spec: { selector, template, replicas: 0, serviceName: "a" } }],
  ["apps/v1", "ControllerRevision", { data: { a: "b" }, revision: 1 }],
  ["batch/v1", "Job", { spec: task }],
  [
    "batch/v1",
    "CronJob",
    { spec: { schedule: "0 0 1 1 *", jobTemplate: { spec: task } } },
    { lastScheduleTime: "2026-01-01T00:00:00Z" },
  ],
  [
    "certificates.k8s.io/v1",
    "CertificateSigningRequest",
    { spec: { request, signerName: "example.com/a", usages: ["client auth"] } },
  ],
  ["discovery.k8s.io/v1", "EndpointSlice", { addressType: "IPv4", endpoints: [], ports: [] }],
  ["coordination.k8s.io/v1", "Lease", { spec: { holderIdentity: "a", leaseDurationSeconds: 30 } }],
  ["autoscaling/v2", "HorizontalPodAutoscaler", { spec: { scaleTargetRef: target, maxReplicas: 2 } }],
  [
    "autoscaling/v1",
    "HorizontalPodAutoscaler",
    { spec: { scaleTargetRef: target, maxReplicas: 2 } },
    { currentReplicas: 1, desiredReplicas: 1 },
  ],
  ["storage.k8s.io/v1", "StorageClass", { provisioner: "example.com/a" }],
  ["storage.k8s.io/v1", "CSIDriver", { spec: {} }],
  ["storage.k8s.io/v1", "CSINode", { spec: { drivers: [] } }],
  ["storage.k8s.io/v1", "CSIStorageCapacity", { storageClassName: "c", capacity: "1Gi" }],
  [
    "storage.k8s.io/v1",
    "VolumeAttachment",
    { spec: { attacher: "d", nodeName: "n", source: { persistentVolumeName: "v" } } },
    { attached: true },
  ],
  ["storage.k8s.io/v1", "VolumeAttributesClass", { driverName: "d", parameters: { iops: "1" } }],
  ["policy/v1", "PodDisruptionBudget", { spec: { selector, minAvailable: 1 } }],
  ["scheduling.k8s.io/v1", "PriorityClass", { value: 5 }],
  [`${RBAC}/v1`, "Role", { rules: [] }],
  [`${RBAC}/v1`, "RoleBinding", { roleRef: { apiGroup: RBAC, kind: "Role", name: "a" }, subjects: [] }],
  [`${RBAC}/v1`, "ClusterRole", { rules: [] }],
  [`${RBAC}/v1`, "ClusterRoleBinding", { roleRef: { apiGroup: RBAC, kind: "ClusterRole", name: "a" } }],
  [
    "networking.k8s.io/v1",
    "Ingress",
    { spec: { defaultBackend: { service: { name: "a", port: { number: 80 } } } } },
    { loadBalancer: { ingress: [ADDRESS] } },
  ],
  ["networking.k8s.io/v1", "IngressClass", { spec: { controller: "example.com/a" } }],
  ["networking.k8s.io/v1", "NetworkPolicy", { spec: { podSelector: {} } }],
  ["networking.k8s.io/v1", "ServiceCIDR", { spec: { cidrs: ["10.97.0.0/16"] } }],
  [
    "networking.k8s.io/v1",
    "IPAddress",
    { metadata: { name: "192.0.2.9" }, spec: { parentRef: { resource: "services", namespace: "default", name: "s" } } },
  ],
  ["resource.k8s.io/v1", "DeviceClass", { spec: { selectors: [{ cel: { expression: "false" } }] } }],
  ["resource.k8s.io/v1", "ResourceClaim", { spec: { devices } }, { allocation: {} }],
  ["resource.k8s.io/v1", "ResourceClaimTemplate", { spec: { spec: { devices } } }],
  [
    "resource.k8s.io/v1",
    "ResourceSlice",
    { spec: { driver: "example.com", pool: { name: "p", generation: 1, resourceSliceCount: 1 }, nodeName: "n" } },
  ],
  ["trireme.dev/v1", "Project", { metadata: { name: "default" }, spec: { cause: "apply" } }],
  ["trireme.dev/v1", "HealthReport", { metadata: { name: "default" } }],
  ["trireme.dev/v1", "NotificationChannel", { spec: { secretName: "url" } }, { error: "refused" }],
  ["trireme.dev/v1", "ProjectBackup", { spec: {} }],
  ["trireme.dev/v1", "NodeRecovery", { spec: { node: "lost" } }],
  ["trireme.dev/v1", "ProjectRestore", { spec: {} }],
  ["trireme.dev/v1", "ProjectClone", { spec: { ttlSeconds: 3600 } }],
  [
    "trireme.dev/v1",
    "PushedImage",
    { metadata: { name: pushedImageKey("web:1") }, spec: { image: "web:1", digest: `sha256:${"1".repeat(64)}` } },
  ],
  ["node.k8s.io/v1", "RuntimeClass", { handler: "runc" }],
  ["flowcontrol.apiserver.k8s.io/v1", "FlowSchema", { spec: flows }],
  [
    "flowcontrol.apiserver.k8s.io/v1",
    "PriorityLevelConfiguration",
    { spec: { type: "Limited", limited: { limitResponse: { type: "Reject" } } } },
  ],
  ["admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", { webhooks: [webhook] }],
  ["admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", { webhooks: [webhook] }],
  [
    "admissionregistration.k8s.io/v1",
    "ValidatingAdmissionPolicy",
    { spec: { matchConstraints: { resourceRules: [rule] }, validations: [{ expression: "true" }] } },
  ],
  [
    "admissionregistration.k8s.io/v1",
    "ValidatingAdmissionPolicyBinding",
    { spec: { policyName: "none", validationActions: ["Deny"] } },
  ],
  [
    "admissionregistration.k8s.io/v1",
    "MutatingAdmissionPolicy",
    {
      spec: {
        matchConstraints: { resourceRules: [rule] },
        reinvocationPolicy: "Never",
        mutations: [{ patchType: "ApplyConfiguration", applyConfiguration: { expression: "Object{}" } }],
      },
    },
  ],
  ["admissionregistration.k8s.io/v1", "MutatingAdmissionPolicyBinding", { spec: { policyName: "none" } }],
  ["apiextensions.k8s.io/v1", "CustomResourceDefinition", definition, { storedVersions: ["v1"] }],
  [
    "apiregistration.k8s.io/v1",
    "APIService",
    {
      metadata: { name: "v1.a.example.com" },
      spec: {
        group: "a.example.com",
        version: "v1",
        groupPriorityMinimum: 1,
        versionPriority: 1,
      },
    },
  ],
  [
    "events.k8s.io/v1",
    "Event",
    {
      regarding,
      reason: "A",
      note: "n",
      type: "Normal",
      action: "Test",
      reportingController: "example.com/a",
      reportingInstance: "a",
      eventTime: "2026-01-01T00:00:00.000000Z",
    },
  ],
];

const open = (method: string, path: string, type = "application/json"): ClientHttp2Stream =>
  session.request({ ":method": method, ":path": path, "content-type": type }, { endStream: false });

/** Sends a request, asserts its status code and returns the response. PATCH bodies are sent as merge patches. */
async function send(code: number, method: string, path: string, body?: unknown): Promise<KubeObject> {
  const stream = open(method, path, method === "PATCH" ? "application/merge-patch+json" : undefined);
  const status = once(stream, "response").then(([headers]) => (headers as IncomingHttpHeaders)[":status"]);
  stream.end(body === undefined ? undefined : JSON.stringify(body));
  const answer = await text(stream);
  expect(await status, `${method} ${path}: ${answer}`).toBe(code);
  return JSON.parse(answer) as KubeObject;
}

/** Watches until `deletions` DELETED events have arrived, and returns the event types. */
async function eventsOf(path: string, deletions: number): Promise<string> {
  const stream = open("GET", `${path}&watch=true&timeoutSeconds=10`).end();
  const types: string[] = [];
  for await (const line of createInterface({ input: stream })) {
    types.push((JSON.parse(line) as { type: string }).type);
    if (types.filter((type) => type === "DELETED").length === deletions) break;
  }
  stream.close();
  return types.join(" ");
}

interface List {
  readonly metadata: { readonly resourceVersion: string };
  readonly items: readonly KubeObject[];
}
const list = (path: string): Promise<List> => send(200, "GET", path) as Promise<unknown> as Promise<List>;

/** Removes the finalizers that a controller would remove. */
async function finish(path: string, deleted: KubeObject): Promise<void> {
  const { kind, metadata } = deleted;
  if (kind === "Namespace") {
    const finalize = (object: KubeObject, finalizers: string[]): Promise<KubeObject> =>
      send(200, "PUT", `${path}/finalize`, { ...object, spec: { finalizers } });
    const held = await finalize(deleted, ["example.com/a"]);
    expect(held).toMatchObject({ spec: { finalizers: ["example.com/a"] } });
    await finalize(held, []);
  } else if (metadata.finalizers && kind !== "CustomResourceDefinition") {
    await send(200, "PATCH", path, { metadata: { finalizers: null } });
  }
  // The apiserver itself completes the deletion of a CRD.
  await vi.waitFor(() => send(404, "GET", path), 10_000);
}

/** Kinds whose status updates ignore metadata changes, as in Kubernetes. */
const ONLY_STATUS = [
  "CustomResourceDefinition",
  "APIService",
  "FlowSchema",
  "PriorityLevelConfiguration",
  "ValidatingAdmissionPolicy",
  "Project",
  "ProjectBackup",
  "ProjectClone",
  "ProjectRestore",
  "NodeRecovery",
  "NotificationChannel",
  "ServiceCIDR",
  "VolumeAttachment",
];

async function changeStatus(path: string, kind: string, status: object): Promise<void> {
  const annotated = (by: string): object =>
    ONLY_STATUS.includes(kind) ? { status } : { metadata: { annotations: { by } }, status };
  const patched = await send(200, "PATCH", `${path}/status`, { metadata: { annotations: { by: "patch" } }, status });
  expect(patched).toMatchObject(annotated("patch"));
  expect(await send(200, "GET", `${path}/status`)).toEqual(patched);
  const body = { ...patched, metadata: { ...patched.metadata, annotations: { by: "update" } } };
  expect(await send(200, "PUT", `${path}/status`, body)).toMatchObject(annotated("update"));
}

it("the table has every kind that clients can delete", () => {
  const served = (SERVED_RESOURCES as readonly Resource[]).filter(({ verbs }) => verbs.includes("delete"));
  const kinds = served.map((resource) => `${apiVersionOf(resource)} ${resource.kind}`);
  expect(OBJECTS.map(([apiVersion, kind]) => `${apiVersion} ${kind}`).toSorted()).toEqual(kinds.toSorted());
});

it.concurrent.for(OBJECTS)("%s %s", async ([apiVersion, kind, content, status = { conditions }]) => {
  const resource = resourceForKind(apiVersion, kind) as Resource;
  const root = resource.group === "" ? "/api/v1" : `/apis/${apiVersion}`;
  const all = `${root}/${resource.resource}`;
  const collection = resource.namespaced ? `${root}/namespaces/default/${resource.resource}` : all;
  const mark = `${kind}-${resource.version}`.toLowerCase();
  const mine = `labelSelector=mark%3D${mark}`;
  const object = {
    apiVersion,
    kind,
    ...content,
    metadata: { name: mark, labels: { mark }, ...(content as Partial<KubeObject>).metadata },
  };
  const path = `${collection}/${object.metadata.name}`;
  const { metadata: before, items } = await list(`${all}?${mine}`);
  expect(items).toEqual([]);

  const created = await send(201, "POST", `${collection}?fieldValidation=Strict`, object);
  expect(created).toMatchObject(object);
  await send(409, "POST", collection, object);
  expect(await send(200, "GET", path)).toEqual(created);
  for (const where of [all, collection]) expect((await list(`${where}?${mine}`)).items).toHaveLength(1);

  const patched = await send(200, "PATCH", path, { metadata: { labels: { patched: "yes" } } });
  expect(patched.metadata.labels).toEqual({ ...created.metadata.labels, patched: "yes" });
  const replaced = { ...patched, metadata: { ...patched.metadata, annotations: { replaced: "yes" } } };
  expect((await send(200, "PUT", path, replaced)).metadata.annotations).toMatchObject({ replaced: "yes" });
  await send(409, "PUT", path, replaced);
  if (resource.subresources.some(({ name }) => name === "status")) await changeStatus(path, kind, status);

  if (resource.subresources.some(({ name }) => name === "scale")) {
    const scale = await send(200, "GET", `${path}/scale`);
    expect(scale).toMatchObject({ apiVersion: "autoscaling/v1", kind: "Scale", spec: {}, status: { replicas: 0 } });
    await send(200, "PUT", `${path}/scale`, { ...scale, spec: { replicas: 2 } });
    expect(await send(200, "GET", path)).toMatchObject({ spec: { replicas: 2 } });
    await send(200, "PATCH", `${path}/scale`, { spec: { replicas: 4 } });
    expect(await send(200, "GET", path)).toMatchObject({ spec: { replicas: 4 } });
  }

  // As in Kubernetes, namespaces do not support deletecollection.
  if (kind === "Namespace") await send(405, "DELETE", `${collection}?${mine}`);
  else {
    const { items: deleted } = (await send(
      200,
      "DELETE",
      `${collection}?${mine}&propagationPolicy=Background`,
    )) as unknown as List;
    expect(deleted).toHaveLength(1);
    await finish(path, deleted[0]!);
    await send(201, "POST", collection, object);
  }
  const { metadata } = await send(200, "DELETE", path);
  await finish(path, { kind, metadata });

  const events = await eventsOf(
    `${all}?${mine}&resourceVersion=${before.resourceVersion}`,
    kind === "Namespace" ? 1 : 2,
  );
  expect(events).toMatch(/^ADDED (MODIFIED )+DELETED( ADDED (MODIFIED )*DELETED)?$/);
});
