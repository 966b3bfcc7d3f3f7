import { applyDefaults, validateCreate, validateUpdate } from "@trireme/api-machinery";
import { describe, expect, it } from "vitest";
import {
  CLUSTERROLEBINDINGS,
  CLUSTERROLES,
  type ClusterRole,
  type KubeObject,
  ROLEBINDINGS,
  ROLES,
  type Resource,
  aggregatedRules,
  tableFor,
} from "../../index.ts";

const GROUP = "rbac.authorization.k8s.io";

function errorsOf<T extends KubeObject>(resource: Resource<T>, body: object): string[] {
  const namespace = resource.namespaced ? { namespace: "default" } : {};
  const object = { metadata: { name: "system:some-role", ...namespace }, ...body } as T;
  return validateCreate(resource, applyDefaults(resource, object)).map((error) => `${error.field}: ${error.message}`);
}

describe("roles", () => {
  it("require verbs, groups and resources", () => {
    const rules = [{ verbs: [] }, { verbs: ["get"], apiGroups: [""], resources: ["pods"] }];
    expect(errorsOf(ROLES, { rules })).toEqual([
      "rules[0].verbs: Required value: verbs must contain at least one value",
      "rules[0].apiGroups: Required value: resource rules must supply at least one api group",
      "rules[0].resources: Required value: resource rules must supply at least one resource",
    ]);
  });

  it("allow non-resource URLs only in ClusterRoles, and not together with resources", () => {
    const path = { verbs: ["get"], nonResourceURLs: ["/healthz"] };
    expect(errorsOf(CLUSTERROLES, { rules: [path] })).toEqual([]);
    expect(errorsOf(ROLES, { rules: [path] })).toEqual([
      'rules[0].nonResourceURLs: Invalid value: ["/healthz"]: namespaced rules cannot apply to non-resource URLs',
    ]);
    expect(errorsOf(CLUSTERROLES, { rules: [{ ...path, resources: ["pods"] }] })).toEqual([
      'rules[0].nonResourceURLs: Invalid value: ["/healthz"]: rules cannot apply to both regular resources and non-resource URLs',
    ]);
  });

  it("require a selector for aggregation", () => {
    expect(errorsOf(CLUSTERROLES, { aggregationRule: {} })).toEqual([
      "aggregationRule.clusterRoleSelectors: Required value: at least one clusterRoleSelector required if aggregationRule is non-nil",
    ]);
  });

  it("may have any path segment as name", () => {
    const named = (name: string): string[] =>
      validateCreate(CLUSTERROLES, { metadata: { name } } as never).map((error) => error.message);
    expect(named("system::leader-locking")).toEqual([]);
    expect(named("a/b")).toEqual([`Invalid value: "a/b": may not contain '/'`]);
    expect(named("..")).toEqual([`Invalid value: "..": may not be '..'`]);
  });
});

describe("bindings", () => {
  const roleRef = { kind: "ClusterRole", name: "edit" };

  it("default the API group of their role and subjects", () => {
    const binding = { metadata: { name: "b" }, roleRef, subjects: [{ kind: "User", name: "ann" }] } as never;
    expect(applyDefaults(ROLEBINDINGS, binding)).toMatchObject({
      roleRef: { apiGroup: GROUP },
      subjects: [{ apiGroup: GROUP }],
    });
  });

  it("validate their subjects", () => {
    const subjects = [
      { kind: "User", name: "ann" },
      { kind: "Robot", name: "r2" },
      { kind: "ServiceAccount", name: "default" },
      { kind: "Group", name: "g", apiGroup: "other" },
    ];
    expect(errorsOf(ROLEBINDINGS, { roleRef, subjects })).toEqual([
      'subjects[1].kind: Unsupported value: "Robot": supported values: "ServiceAccount", "User", "Group"',
      `subjects[3].apiGroup: Unsupported value: "other": supported values: "${GROUP}"`,
    ]);
    expect(errorsOf(CLUSTERROLEBINDINGS, { roleRef, subjects: [subjects[2]] })).toEqual([
      "subjects[0].namespace: Required value",
    ]);
  });

  it("cannot bind a Role to the whole cluster", () => {
    expect(errorsOf(CLUSTERROLEBINDINGS, { roleRef: { kind: "Role", name: "r" } })).toEqual([
      'roleRef.kind: Unsupported value: "Role": supported values: "ClusterRole"',
    ]);
    expect(errorsOf(ROLEBINDINGS, { roleRef: { kind: "Role", name: "r" } })).toEqual([]);
  });

  it("cannot change their role", () => {
    const binding = (name: string): never =>
      ({ metadata: { name: "b", namespace: "default" }, roleRef: { apiGroup: GROUP, kind: "Role", name } }) as never;
    expect(validateUpdate(ROLEBINDINGS, binding("b"), binding("a")).map((error) => error.message)).toEqual([
      `Invalid value: {"apiGroup":"${GROUP}","kind":"Role","name":"b"}: cannot change roleRef`,
    ]);
  });

  it("have the columns of Kubernetes", () => {
    const subjects = [
      { kind: "User", name: "ann" },
      { kind: "User", name: "bob" },
      { kind: "ServiceAccount", name: "ci", namespace: "build" },
    ];
    const binding = { metadata: { name: "b" }, roleRef: { ...roleRef, apiGroup: GROUP }, subjects } as never;
    const { rows } = tableFor(ROLEBINDINGS, [binding], { now: 0 });
    expect(rows[0]!.cells).toEqual(["b", "ClusterRole/edit", "<unknown>", "ann, bob", "", "build/ci"]);
  });
});

describe("aggregation", () => {
  const role = (name: string, labels: Record<string, string>, ...resources: string[]): ClusterRole => ({
    metadata: { name, labels },
    rules: resources.map((resource) => ({ verbs: ["get"], apiGroups: [""], resources: [resource] })),
  });
  const to = (label: string) => ({ aggregationRule: { clusterRoleSelectors: [{ matchLabels: { [label]: "true" } }] } });

  it("returns the distinct rules of matching roles", () => {
    const view = { ...role("view", { toView: "true" }, "secrets"), ...to("toView") };
    const others = [role("b", { toView: "true" }, "pods", "services"), role("a", { toView: "true" }, "pods")];
    const rules = aggregatedRules(view, [view, ...others, role("c", {}, "nodes")]);
    expect(rules?.map((rule) => rule.resources)).toEqual([["pods"], ["services"]]);
  });

  it("returns undefined for roles without an aggregation rule", () => {
    expect(aggregatedRules(role("plain", {}, "pods"), [])).toBeUndefined();
  });
});
