/** Goal: MutatingAdmissionPolicies change objects as in Kubernetes, and the other rules apply to the result. */
import { CONFIGMAPS, type KubeObject, NAMESPACES, RESOURCEQUOTAS, type Resource } from "@trireme/api";
import { GRANTS, INGRESS_CONTROLLER, LOOPBACK_PORTS } from "@trireme/contracts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../../testing/fixture.ts";

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

const make = (apiVersion: string, kind: string, name: string, rest: object, caller = ADMIN): Promise<KubeObject> =>
  fixture.create({ apiVersion, kind, metadata: { name }, ...rest } as KubeObject, caller);
const patch = async (resource: unknown, name: string, body: object, subresource?: string): Promise<KubeObject> => {
  const namespace = resource === NAMESPACES ? undefined : "default";
  const target = { resource: resource as Resource, namespace, name, subresource };
  return (await fixture.pipeline.patch(ADMIN, target, { type: "merge", body })).object;
};

/** Returns the mutation of an expression. A list is a JSON patch. */
const mutation = (expression: string): object =>
  expression.startsWith("Object")
    ? { patchType: "ApplyConfiguration", applyConfiguration: { expression } }
    : { patchType: "JSONPatch", jsonPatch: { expression } };

/** Creates a policy and its binding. */
async function policy(resource: string, expressions: string[], spec = {}, binding = {}, name = "p", by = ADMIN) {
  const resourceRules = [{ apiGroups: ["*"], apiVersions: ["*"], resources: [resource], operations: ["*"] }];
  const mutations = expressions.map(mutation);
  const own = { matchConstraints: { resourceRules }, reinvocationPolicy: "Never", mutations, ...spec };
  const group = "admissionregistration.k8s.io/v1";
  await make(group, "MutatingAdmissionPolicy", name, { spec: own }, by);
  await make(group, "MutatingAdmissionPolicyBinding", name, { spec: { policyName: name, ...binding } }, by);
}

const dataOf = async (data: object = { log: "" }, name = "a"): Promise<unknown> =>
  ((await make("v1", "ConfigMap", name, { data })) as { data?: unknown }).data;
const append = (text: string): string => `Object{data: {"log": object.data.log + ${text}}}`;
const inPod = (fields: string): string => `Object{spec: Object.spec{${fields}}}`;

describe("a mutation", () => {
  it.each([
    ['Object{data: {"b": "2"}}', { a: "1", b: "2" }],
    ["Object{?data: optional.none()}", { a: "1" }],
    ['[JSONPatch{op: "add", path: "/data/a", value: duration("1m")}]', { a: "60s" }],
    ['[JSONPatch{op: "move", from: "/data/a", path: "/data/b"}]', { b: "1" }],
    ['[JSONPatch{op: "test", path: "/data/a", value: "2"}, JSONPatch{op: "remove", path: "/data"}]', { a: "1" }],
    ['[JSONPatch{op: "add", path: "/data/b", value: jsonpatch.escapeKey("~/")}]', { a: "1", b: "~0~1" }],
    ['["b", "c"].map(k, JSONPatch{op: "add", path: "/data/" + k, value: k})', { a: "1", b: "b", c: "c" }],
  ])("%s", async (expression, data) => {
    await policy("configmaps", [expression]);
    expect(await dataOf({ a: "1" })).toEqual(data);
  });

  it("merges lists by key, and is followed by the defaults and the plugins", async () => {
    const containers = '[Object.spec.containers{name: "side", image: "y:1"}]';
    await policy("pods", [inPod(`containers: ${containers}`)]);
    const side = { name: "side", imagePullPolicy: "IfNotPresent", volumeMounts: [{ readOnly: true }] };
    expect(await fixture.create(podNamed("a"))).toMatchObject({ spec: { containers: [{ name: "c" }, side] } });
  });

  it.each([
    [inPod('tolerations: [Object.spec.tolerations{key: "a"}]'), "atomic arrays, maps or structs: .spec.tolerations"],
    [inPod("replicas: 1"), ".spec.replicas: field not declared in schema"],
    [inPod("hostname: 1"), "spec.hostname: expected a string"],
    [inPod("hostname: object.spec.missing"), "no such key: missing"],
    [inPod('hostname: quantity("1")'), "cannot be converted to JSON"],
    ['Object{metadata: Object.metadata{name: "b"}}', "does not match the name"],
    ['[JSONPatch{op: "add", path: "/spec/a/b", value: 1}]', 'path "/spec/a/b" does not exist'],
    [`[JSONPatch{op: "add", path: "/a", value: [1]${".map(x, dyn([x, x]))".repeat(40)}}]`, "the result is too large"],
  ])("%s rejects the request", async (expression, reason) => {
    await policy("pods", [expression]);
    const error = await fixture.create(podNamed("a")).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: "Forbidden", message: expect.stringContaining(reason) });
    expect(String(error)).toContain("policy 'p' with binding 'p' denied request: ");
  });

  it("that fails is skipped under failurePolicy Ignore", async () => {
    await policy("configmaps", [append("'1'"), append("object.missing"), append("'3'")], { failurePolicy: "Ignore" });
    expect(await dataOf()).toEqual({ log: "13" });
  });

  it("counts the size of the object as its cost", async () => {
    await policy("configmaps", Array(20).fill("Object{}"));
    await dataOf();
    await expect(dataOf({ a: "x".repeat(1_000_000) }, "large")).rejects.toThrow("cost limit");
  });
});

describe("policies", () => {
  it("run in order, and once more with reinvocationPolicy IfNeeded", async () => {
    const again = { reinvocationPolicy: "IfNeeded" };
    const later = { ...again, matchConditions: [{ name: "c", expression: "object.data.log.contains('c')" }] };
    await policy("configmaps", [append("'c'")], {}, {}, "c");
    await policy("configmaps", [append("'b'")], later, {}, "b");
    await policy("configmaps", [append("'a'")], again, {}, "a");
    expect(await dataOf()).toEqual({ log: "aca" });
  });

  it("run for each parameter, with variables of the current object", async () => {
    for (const name of ["x", "y"]) await make("v1", "Secret", name, { metadata: { name, labels: { p: "1" } } });
    const variables = [{ name: "v", expression: "params.metadata.name + string(size(object.data.log))" }];
    const paramRef = { selector: { matchLabels: { p: "1" } }, parameterNotFoundAction: "Deny" };
    const spec = { variables, paramKind: { apiVersion: "v1", kind: "Secret" } };
    await policy("configmaps", [append("variables.v"), append("variables.v")], spec, { paramRef });
    expect(await dataOf()).toEqual({ log: "x0x2y4y6" });
    const elsewhere = make("v1", "ConfigMap", "a", { metadata: { name: "a", namespace: "kube-public" } });
    await expect(elsewhere).rejects.toThrow("no params found");
  });

  it("change updates and dry runs", async () => {
    await dataOf();
    await policy("configmaps", [append("request.operation + string(request.dryRun)")]);
    expect(await patch(CONFIGMAPS, "a", {})).toMatchObject({ data: { log: "UPDATEfalse" } });
    const target = { resource: CONFIGMAPS as Resource, namespace: "default" };
    const sent = { metadata: { name: "b" }, data: { log: "" } };
    const { object } = await fixture.pipeline.create(ADMIN, target, sent, { dryRun: true });
    expect(object).toMatchObject({ data: { log: "CREATEtrue" } });
  });

  it("cannot evade Pod Security, grants or quota", async () => {
    const labels = { "pod-security.kubernetes.io/enforce": "baseline" };
    await patch(NAMESPACES, "default", { metadata: { labels, annotations: { [GRANTS]: "" } } });
    await policy("pods", [inPod("hostPID: true")], {}, {}, "pods");
    await expect(fixture.create(podNamed("a"))).rejects.toThrow("violates PodSecurity");
    await policy("services", [inPod('type: "LoadBalancer"')], {}, {}, "services");
    await expect(make("v1", "Service", "a", { spec: { ports: [{ port: 81 }] } })).rejects.toThrow("has no grant");
    const hard = { "requests.storage": "1Gi" };
    await make("v1", "ResourceQuota", "a", { spec: { hard } });
    await patch(RESOURCEQUOTAS, "a", { status: { hard, used: { "requests.storage": "0" } } }, "status");
    await policy("persistentvolumeclaims", [inPod('resources: Object.spec.resources{requests: {"storage": "2Gi"}}')]);
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await expect(make("v1", "PersistentVolumeClaim", "a", { spec })).rejects.toThrow("exceeded quota");
  });

  it("keep the hosts that a Project shares, although the plugins run twice", async () => {
    const network = "networking.k8s.io/v1";
    await make(network, "IngressClass", "own", { spec: { controller: INGRESS_CONTROLLER } });
    const metadata = { name: "a", namespace: "kube-public" };
    await make(network, "Ingress", "a", { metadata, spec: { ingressClassName: "own", rules: [{ host: "a.test" }] } });
    await policy("projects", ['Object{metadata: Object.metadata{labels: {"a": "b"}}}']);
    const project = await make("trireme.dev/v1", "Project", "default", { spec: { hosts: ["a.test"] } });
    expect(project).toMatchObject({ metadata: { labels: { a: "b" } }, spec: { sharedHosts: ["kube-public/a.test"] } });
  });

  it("cannot undo a plugin's mutation in their second run", async () => {
    await patch(NAMESPACES, "default", { metadata: { annotations: { [GRANTS]: "81/TCP" } } });
    const forged = `Object{metadata: Object.metadata{annotations: {"${LOOPBACK_PORTS}": "22/TCP"}}}`;
    await policy("services", [forged], { reinvocationPolicy: "IfNeeded" });
    const { metadata } = await make("v1", "Service", "a", { spec: { type: "LoadBalancer", ports: [{ port: 81 }] } });
    expect(metadata.annotations?.[LOOPBACK_PORTS]).toBe("81/TCP");
  });
});

describe("a new policy", () => {
  const deletions = {
    resourceRules: [{ apiGroups: [""], apiVersions: ["v1"], resources: ["*"], operations: ["DELETE"] }],
  };
  it.each([
    [{ mutations: [] }, "spec.mutations: Required value"],
    [{ reinvocationPolicy: undefined }, "spec.reinvocationPolicy: Required value"],
    [{ matchConstraints: deletions }, 'operations: Unsupported value: "DELETE"'],
    [{ mutations: [{ patchType: "JSONPatch" }] }, "must be specified when patchType is JSONPatch"],
    [{ mutations: [{ ...mutation("Object{}"), jsonPatch: {} }] }, "must not be specified when patchType is Apply"],
    [{ mutations: [mutation("Object.spec{}")] }, "must evaluate to Object"],
    [{ mutations: [mutation("[Object{}]")] }, "must evaluate to list(JSONPatch)"],
    [{ mutations: [mutation("[JSONPatch{op: 1}]")] }, "expected type of field 'op' is 'string'"],
    [{ mutations: [mutation("[JSONPatch{to: ''}]")] }, "undefined field 'to'"],
    [{ variables: [{ name: "a", expression: "Object{}" }] }, "undeclared reference to 'Object'"],
  ])("is invalid with %j", async (spec, message) => {
    await expect(policy("pods", ["Object{}"], spec)).rejects.toThrow(message);
  });

  it("needs the permission to read its parameters", async () => {
    const rbac = "rbac.authorization.k8s.io";
    const rules = [{ apiGroups: ["admissionregistration.k8s.io"], resources: ["*"], verbs: ["*"] }];
    await make(`${rbac}/v1`, "ClusterRole", "a", { rules });
    const roleRef = { apiGroup: rbac, kind: "ClusterRole", name: "a" };
    await make(`${rbac}/v1`, "ClusterRoleBinding", "a", { roleRef, subjects: [{ kind: "User", name: "ann" }] });
    const spec = { paramKind: { apiVersion: "v1", kind: "Secret" } };
    await expect(policy("pods", ["Object{}"], spec, {}, "p", callerNamed("ann"))).rejects.toThrow('must have "get"');
  });
});
