/** Goal: objects and updates that Kubernetes accepts are accepted, and similar invalid ones are not. */
import { PODS, type Pod, RESOURCES, decodeStrict } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { applyDefaults, validateCreate, validateUpdate, withEmptyFields } from "../index.ts";

/** Validates a create, or an update if `old` is given. Returns the paths of the invalid fields. */
function rejected(kind: string, body: object, old?: object): string[] {
  const resource = RESOURCES.find((one) => one.kind === kind)!;
  const metadata = { name: "a", ...(resource.namespaced && { namespace: "default" }) };
  const read = (one: object) => applyDefaults(resource, decodeStrict(resource, { metadata, ...one }).object);
  const errors =
    old === undefined
      ? validateCreate(resource, read(body))
      : validateUpdate(resource, read(body), withEmptyFields(resource, read(old)));
  return errors.map(({ field }) => field);
}

const pod = (spec: object = {}, container: object = {}) => ({
  spec: { containers: [{ name: "c", image: "x:1", ...container }], ...spec },
});
const workload = (spec: object, podSpec: object = {}) => ({
  spec: {
    selector: { matchLabels: { a: "b" } },
    template: { metadata: { labels: { a: "b" } }, ...pod(podSpec) },
    ...spec,
  },
});
const definition = (version: object) => ({
  metadata: { name: "as.example.com" },
  spec: {
    group: "example.com",
    scope: "Cluster",
    names: { plural: "as", kind: "A" },
    versions: [{ name: "v1", storage: true, schema: { openAPIV3Schema: { type: "object" } }, ...version }],
  },
});

describe("a create", () => {
  const defaultBackend = { service: { name: "s", port: { number: 80 } } };
  const annotations = { "kubernetes.io/ingress.class": "a" };
  const undeclared = { type: "object", anyOf: [{ properties: { b: { minLength: 1 } } }] };
  it.each([
    ["Lease", "without spec", {}],
    ["ResourceQuota", "without spec", {}],
    ["LimitRange", "without spec", {}],
    ["NetworkPolicy", "without spec", {}],
    ["PodDisruptionBudget", "without spec", {}],
    ["CSIDriver", "without spec", {}],
    ["CSIDriver", "with the default audience", { spec: { tokenRequests: [{ audience: "" }] } }],
    ["Secret", "with a null value", { data: { a: null } }],
    ["Secret", "with an empty password", { type: "kubernetes.io/basic-auth", data: { password: "" } }],
    ["Pod", "with nulls in lists", pod({ imagePullSecrets: [null] }, { args: [null] })],
    ["Pod", "with a null quantity", pod({}, { resources: { requests: { cpu: null } } })],
    ["Pod", "with an empty header", pod({}, { livenessProbe: { httpGet: { port: 1, httpHeaders: [{ name: "a" }] } } })],
    ["Pod", "with an underscore in a search domain", pod({ dnsConfig: { searches: ["a_b.example"] } })],
    [
      "Pod",
      "with a restart policy of an init container",
      pod({ initContainers: [{ name: "i", image: "x:1", restartPolicy: "Never" }] }),
    ],
    ["Event", "of a role", { metadata: { name: "system:a.1", namespace: "default" }, involvedObject: {} }],
    ["Service", "with a name as loadBalancerIP", { spec: { ports: [{ port: 80 }], loadBalancerIP: "a" } }],
    ["Event", "with a long message", { involvedObject: {}, message: "x".repeat(2000) }],
    [
      "Ingress",
      "with the same class twice",
      { metadata: { name: "a", namespace: "default", annotations }, spec: { defaultBackend, ingressClassName: "a" } },
    ],
    ["DaemonSet", "with maxSurge", workload({ updateStrategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } } })],
    ["StatefulSet", "with maxUnavailable", workload({ updateStrategy: { rollingUpdate: { maxUnavailable: "50%" } } })],
    [
      "ResourceQuota",
      "with a scope for devices",
      { spec: { scopes: ["Terminating"], hard: { "requests.example.com/gpu": 1, "count/pods": 1 } } },
    ],
    [
      "ResourceQuota",
      "with a scope for claims",
      { spec: { scopes: ["VolumeAttributesClass"], hard: { "requests.storage": 1 } } },
    ],
    [
      "CustomResourceDefinition",
      "with any JSONPath",
      definition({ additionalPrinterColumns: [{ name: "a", type: "string", jsonPath: "..a" }] }),
    ],
    [
      "CustomResourceDefinition",
      "that restricts an undeclared field",
      definition({ schema: { openAPIV3Schema: { type: "object", properties: { spec: undeclared } } } }),
    ],
  ])("of a %s %s is accepted", (kind, _, body) => {
    expect(rejected(kind, body)).toEqual([]);
  });

  const ports = [{ port: 80 }];
  const slice = (more: object) => ({ addressType: "IPv4", endpoints: [{ addresses: ["10.0.0.1"], ...more }] });
  it.each([
    // The server does not drop gated fields from objects that have a controller.
    ["Pod", "spec.containers[0].restartPolicy", pod({}, { restartPolicy: "Sometimes" })],
    ["StatefulSet", "spec.serviceName", workload({ serviceName: "Web" })],
    ["Service", "spec.clusterIPs", { spec: { ports, clusterIPs: ["10.96.0.5", "10.96.0.6"] } }],
    ["Service", "spec.internalTrafficPolicy", { spec: { ports, internalTrafficPolicy: "" } }],
    ["EndpointSlice", "endpoints[0].hostname", slice({ hostname: "" })],
    ["EndpointSlice", "endpoints[0].hints.forNodes[0].name", slice({ hints: { forNodes: [{ name: "a b" }] } })],
    ["StorageClass", "reclaimPolicy", { provisioner: "a", reclaimPolicy: "Recycle" }],
  ])("of a %s with an invalid %s is rejected", (kind, field, body) => {
    expect(rejected(kind, body)).toEqual([field]);
  });
});

describe("an update", () => {
  it("may omit or add zero values in immutable fields, as Go clients do", () => {
    const env = (more: object) => [{ name: "A", valueFrom: { resourceFieldRef: { resource: "limits.cpu", ...more } } }];
    const manifest = pod(
      { hostNetwork: false, nodeSelector: {}, initContainers: [] },
      { workingDir: "", env: env({}) },
    );
    expect(rejected("Pod", pod({}, { env: env({ divisor: "0" }) }), manifest)).toEqual([]);
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    const set = (more: object) => workload({ volumeClaimTemplates: [{ metadata: { name: "v", ...more }, spec }] });
    expect(rejected("StatefulSet", set({}), set({ annotations: {} }))).toEqual([]);
  });

  it("may not omit zero values that have a meaning", () => {
    expect(rejected("Pod", pod(), pod({ automountServiceAccountToken: false }))).toEqual(["spec"]);
    expect(rejected("Pod", pod({ securityContext: { runAsUser: 0 } }), pod())).toEqual(["spec"]);
  });

  it("may remove scheduling gates, and restrict the nodes of a gated pod", () => {
    const gated = pod({ schedulingGates: [{ name: "a" }], nodeSelector: { a: "1" } });
    const open = pod({ nodeSelector: { a: "1" } });
    const restricted = pod({ nodeSelector: { a: "1", b: "2" } });
    expect(rejected("Pod", restricted, gated)).toEqual([]);
    expect(rejected("Pod", restricted, open)).toEqual(["spec"]);
    expect(rejected("Pod", pod(), gated)).toEqual(["spec"]);
    expect(rejected("Pod", gated, open)).toEqual(["spec.schedulingGates[0].name"]);
  });

  it("may change the scheduling of a Job that has never started", () => {
    const job = (suspend: boolean, more: object = {}) => workload({ suspend }, { restartPolicy: "Never", ...more });
    const placed = job(false, { nodeSelector: { a: "1" } });
    const status = { startTime: "2026-01-01T00:00:00Z" };
    expect(rejected("Job", placed, job(true))).toEqual([]);
    expect(rejected("Job", placed, job(false))).toEqual(["spec.template"]);
    expect(rejected("Job", placed, { ...job(true), status })).toEqual(["spec.template"]);
    expect(rejected("Job", job(true, { hostPID: true }), job(true))).toEqual(["spec.template"]);
  });
});

describe("as in Kubernetes", () => {
  const container = "spec.containers[0]";
  const volume = (source: object) => pod({ volumes: [{ name: "v", ...source }] });
  const service = (spec: object) => ({ spec: { ports: [{ port: 80 }], ...spec } });
  const preferred = "preferredDuringSchedulingIgnoredDuringExecution";
  const preference = { matchExpressions: [{ key: "a", operator: "In" }] };
  const cases: [kind: string, field: string, body: object][] = [
    [
      "Pod",
      `spec.affinity.nodeAffinity.${preferred}[0].preference.matchExpressions[0].values`,
      pod({ affinity: { nodeAffinity: { [preferred]: [{ weight: 1, preference }] } } }),
    ],
    ["Pod", "spec.securityContext.fsGroupChangePolicy", pod({ securityContext: { fsGroupChangePolicy: "" } })],
    ["Pod", "spec.runtimeClassName", pod({ runtimeClassName: "A" })],
    ["Pod", "spec.resourceClaims[0]", pod({ resourceClaims: [{ name: "a" }] })],
    ["Pod", `${container}.resources.limits`, pod({}, { resources: { requests: { "example.com/gpu": 1 } } })],
    ["Pod", `${container}.envFrom[0].secretRef.name`, pod({}, { envFrom: [{ secretRef: { name: "A" } }] })],
    ["Pod", `${container}.lifecycle.preStop.sleep`, pod({}, { lifecycle: { preStop: { sleep: { seconds: 31 } } } })],
    ["Pod", "spec.volumes[0].downwardAPI", volume({ downwardAPI: { items: [{ path: "a" }] } })],
    ["Pod", "spec.volumes[0].nfs.path", volume({ nfs: { server: "a", path: "b" } })],
    ["Deployment", "spec.selector", workload({ selector: { matchExpressions: [{ key: "a", operator: "b" }] } })],
    ["Service", "spec.ipFamilies[0]", service({ ipFamilies: ["IPv6"] })],
    ["Service", "spec.externalTrafficPolicy", service({ externalTrafficPolicy: "Local" })],
    [
      "HorizontalPodAutoscaler",
      "spec.scaleTargetRef.apiVersion",
      { spec: { scaleTargetRef: { kind: "Deployment", name: "a" }, maxReplicas: 1 } },
    ],
    [
      "CustomResourceDefinition",
      "spec.versions[0].selectableFields[0].jsonPath",
      definition({ selectableFields: [{ jsonPath: ".spec.a" }] }),
    ],
  ];

  it.each(cases)("a %s is rejected at %s, unless the stored object has the same error", (kind, field, body) => {
    expect(rejected(kind, body)).toContain(field);
    expect(rejected(kind, body, body)).toEqual([]);
  });
});

describe("an image volume", () => {
  const withImage = (image: object) => pod({ volumes: [{ name: "v", image }] });
  const read = (image: object): Pod =>
    applyDefaults(PODS, decodeStrict(PODS, { metadata: { name: "a", namespace: "a" }, ...withImage(image) }).object);

  it("gets the pull policy of its tag", () => {
    const policies = ["x", "x:1"].map((reference) => read({ reference }).spec.volumes![0]!.image!.pullPolicy);
    expect(policies).toEqual(["Always", "IfNotPresent"]);
  });

  it("needs a reference in a pod, but not in a template", () => {
    expect(rejected("Pod", withImage({}))).toEqual(["spec.volumes[0].image.reference"]);
    expect(rejected("Deployment", workload({}, withImage({}).spec))).toEqual([]);
  });

  it("that was stored without a pull policy does not prevent updates", () => {
    const updated = read({ reference: "x" });
    const stored = read({ reference: "x" });
    delete stored.spec.volumes![0]!.image!.pullPolicy;
    expect(validateUpdate(PODS, updated, stored)).toEqual([]);
  });
});

it("accepts a Service whose name starts with a digit", () => {
  const metadata = { name: "1a", namespace: "a" };
  expect(rejected("Service", { metadata, spec: { ports: [{ port: 80 }] } })).toEqual([]);
  expect(rejected("Ingress", { spec: { defaultBackend: { service: { name: "1a", port: { number: 80 } } } } })).toEqual(
    [],
  );
});

it.each(["10.0.0.5/24", "10.0.0.0/024", "2001:db8::1/64"])("rejects the range %s, unless it is stored", (cidr) => {
  const policy = { spec: { ingress: [{ from: [{ ipBlock: { cidr } }] }] } };
  expect(rejected("NetworkPolicy", policy)).toEqual(["spec.ingress[0].from[0].ipBlock.cidr"]);
  expect(rejected("NetworkPolicy", { spec: { ...policy.spec, egress: [{}] } }, policy)).toEqual([]);
});

it("lets the resources of a Job change only while it is suspended and has no pods", () => {
  const job = (cpu: string, suspend: boolean, status: object = {}) => {
    const containers = [{ name: "c", image: "x:1", resources: { requests: { cpu } } }];
    return { ...workload({ suspend }, { restartPolicy: "Never", containers }), status };
  };
  const started = { startTime: "2026-01-01T00:00:00Z", conditions: [{ type: "Suspended", status: "True" }] };
  expect(rejected("Job", job("2", true, started), job("1", true, started))).toEqual([]);
  expect(rejected("Job", job("2", true), job("1", true, { active: 1 }))).toEqual(["spec.template"]);
  expect(rejected("Job", job("2", false), job("1", false))).toEqual(["spec.template"]);
});
