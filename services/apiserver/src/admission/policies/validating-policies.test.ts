/** Goal: ValidatingAdmissionPolicies admit and deny requests as in Kubernetes. */
import { type KubeObject, type Resource, resourceForKind } from "@trireme/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../../testing/fixture.ts";

const GROUP = "admissionregistration.k8s.io/v1";
const POLICY = resourceForKind(GROUP, "ValidatingAdmissionPolicy")!;
const CONFIGMAPS = resourceForKind("v1", "ConfigMap")!;

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

const rule = (resources: string, ...operations: string[]): object => {
  return { apiGroups: ["*"], apiVersions: ["*"], resources: [resources], operations };
};

/** Creates a policy for ConfigMaps and a binding with the Deny action. */
async function apply(spec: object, binding: object = {}, name = "p", caller = ADMIN): Promise<void> {
  const matchConstraints = { resourceRules: [rule("configmaps", "*")] };
  const objects = [
    { kind: "ValidatingAdmissionPolicy", spec: { matchConstraints, ...spec } },
    { kind: "ValidatingAdmissionPolicyBinding", spec: { policyName: name, validationActions: ["Deny"], ...binding } },
  ];
  for (const object of objects) {
    await fixture.create({ apiVersion: GROUP, metadata: { name }, ...object } as unknown as KubeObject, caller);
  }
}

const mapNamed = (name: string, data: object = {}, metadata: object = {}): KubeObject => {
  return { apiVersion: "v1", kind: "ConfigMap", metadata: { name, ...metadata }, data } as KubeObject;
};
const create = (name: string, data?: object, metadata?: object): Promise<unknown> =>
  fixture.pipeline.create(
    ADMIN,
    { resource: CONFIGMAPS as Resource, namespace: "default" },
    mapNamed(name, data, metadata),
    {},
  );
const check = (expression: string, more: object = {}): object => ({ validations: [{ expression, ...more }] });
const denied = (message: string, code = "Invalid"): object => ({ code, message: expect.stringContaining(message) });

describe("a policy", () => {
  it("denies objects with its message and reason", async () => {
    const messageExpression = "'size ' + string(size(variables.data))";
    const variables = [{ name: "data", expression: "object.?data.orValue({})" }];
    const validation = { expression: "size(variables.data) < 2", messageExpression, reason: "Forbidden" };
    await apply({ variables, validations: [validation] });
    await create("small", { a: "1" });
    const text = `configmaps "large" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'p' denied request: size 2`;
    await expect(create("large", { a: "1", b: "2" })).rejects.toMatchObject({ code: "Forbidden", message: text });
  });

  it("uses the parameters of its binding", async () => {
    await create("limit", { max: "1" }, { labels: { role: "limit" } });
    const paramKind = { apiVersion: "v1", kind: "ConfigMap" };
    const paramRef = { selector: { matchLabels: { role: "limit" } }, parameterNotFoundAction: "Deny" };
    await apply({ paramKind, ...check("size(object.data) <= int(params.data.max)") }, { paramRef });
    await create("one", { a: "1" });
    await expect(create("two", { a: "1", b: "2" })).rejects.toMatchObject(denied("failed expression: size(object"));
  });

  it("can only be written by users who can read its parameters", async () => {
    const admin = callerNamed("ann");
    const rules = [{ apiGroups: ["admissionregistration.k8s.io"], resources: ["*"], verbs: ["*"] }];
    const group = { apiVersion: "rbac.authorization.k8s.io/v1", metadata: { name: "policies" } };
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "policies" };
    await fixture.create({ ...group, kind: "ClusterRole", rules } as KubeObject);
    await fixture.create({
      ...group,
      kind: "ClusterRoleBinding",
      roleRef,
      subjects: [{ kind: "User", name: "ann" }],
    } as KubeObject);
    const paramKind = { apiVersion: "v1", kind: "Secret" };
    await expect(apply({ paramKind, ...check("true") }, {}, "p", admin)).rejects.toMatchObject(
      denied(`must have "get" permission on all objects`, "Forbidden"),
    );
    await apply(check("true"), {}, "without", admin);
    const paramRef = { name: "a", parameterNotFoundAction: "Deny" };
    const early = { metadata: { name: "early" }, spec: { policyName: "later", validationActions: ["Deny"], paramRef } };
    const bindings = { resource: resourceForKind(GROUP, "ValidatingAdmissionPolicyBinding")! };
    await expect(fixture.pipeline.create(admin, bindings, early, {})).rejects.toThrow('must have "get" permission');
  });

  it("denies all requests if its parameters are missing", async () => {
    const paramKind = { apiVersion: "v1", kind: "ConfigMap" };
    const paramRef = { name: "none", parameterNotFoundAction: "Deny" };
    await apply({ paramKind, ...check("true") }, { paramRef });
    await expect(create("a")).rejects.toMatchObject(denied("no params found for policy binding"));
  });

  it("warns instead if its binding says so, also of deletions", async () => {
    await apply(check("request.operation == 'UPDATE'"), { validationActions: ["Warn"] });
    const warning = "Validation failed for ValidatingAdmissionPolicy 'p' with binding 'p': failed expression: request.";
    const warnings = [expect.stringContaining(warning)];
    expect(await create("warned")).toMatchObject({ warnings });
    const target = { resource: CONFIGMAPS as Resource, namespace: "default", name: "warned" };
    expect(await fixture.pipeline.delete(ADMIN, target, {})).toMatchObject({ warnings });
  });

  it("denies objects that it cannot evaluate, unless failures are ignored", async () => {
    await apply(check("object.data.missing == 'x'"));
    await expect(create("a", { b: "c" })).rejects.toMatchObject(denied("resulted in error: no such key: missing"));
    const patch = { type: "merge", body: { spec: { failurePolicy: "Ignore" } } } as const;
    await fixture.pipeline.patch(ADMIN, { resource: POLICY as Resource, namespace: undefined, name: "p" }, patch);
    await create("a", { b: "c" });
  });

  it("ignores requests that do not match", async () => {
    const matchConditions = [{ name: "no-users", expression: "!request.userInfo.username.startsWith('admin')" }];
    await apply({ matchConditions, ...check("false") });
    await create("by-admin");
    const resourceRules = [rule("configmaps", "*")];
    const excludeResourceRules = [{ ...rule("configmaps", "*"), resourceNames: ["free"] }];
    await apply({ matchConstraints: { resourceRules, excludeResourceRules }, ...check("false") }, {}, "excluded");
    await create("free");
    await expect(create("other")).rejects.toMatchObject(denied("'excluded'"));
  });

  it("can check permissions, of the user or of a ServiceAccount", async () => {
    const allowed = (by: string): string => `${by}.group('').resource('secrets').namespace('a').check('get').allowed()`;
    await apply(
      check(
        `authorizer.requestResource.check('create').allowed() && ${allowed("authorizer")}
        && !${allowed("authorizer.serviceAccount('default', 'default')")}`,
        { message: "m" },
      ),
    );
    await create("permitted");
  });

  it("decides about evictions and bindings", async () => {
    await fixture.create(podNamed("kept"));
    const matchConstraints = { resourceRules: [rule("pods/*", "CREATE")] };
    await apply({ matchConstraints, ...check("object.kind == 'Eviction' && object.metadata.name != 'kept'") });
    const target = { resource: resourceForKind("v1", "Pod")! as Resource, namespace: "default", name: "kept" };
    const evict = fixture.pipeline.create(ADMIN, { ...target, subresource: "eviction" }, {}, {});
    await expect(evict).rejects.toMatchObject(denied("'kept'"));
    const binding = { namespace: "default", pod: "kept", uid: "", node: "n" };
    expect(await fixture.bindAll(ADMIN, [binding])).toEqual([{ error: expect.objectContaining(denied("")) }]);
  });
});
