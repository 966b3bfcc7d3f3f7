/** Goal: objects that configure API requests are validated and printed as in Kubernetes. */
import { type KubeObject, resourceForKind, tableFor } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { applyDefaults, validateCreate } from "../index.ts";

const ADMISSION = "admissionregistration.k8s.io/v1";
const FLOWS = "flowcontrol.apiserver.k8s.io/v1";

function objectOf(apiVersion: string, kind: string, content: object, name: string): KubeObject {
  return applyDefaults(resourceForKind(apiVersion, kind)!, { metadata: { name }, ...content } as KubeObject);
}

const rule = { operations: ["CREATE"], apiGroups: [""], apiVersions: ["v1"], resources: ["pods"] };
const webhook = (change: object = {}): object => {
  const clientConfig = { service: { namespace: "default", name: "w" } };
  const needed = { name: "a.example.com", clientConfig, sideEffects: "None", admissionReviewVersions: ["v1"] };
  return { webhooks: [{ ...needed, rules: [rule], ...change }] };
};
const policy = {
  matchConstraints: { resourceRules: [rule] },
  validations: [{ expression: "object.spec.replicas < 5" }],
  paramKind: { apiVersion: "v1", kind: "ConfigMap" },
};
const binding = {
  policyName: "p",
  validationActions: ["Deny"],
  paramRef: { name: "c", parameterNotFoundAction: "Deny" },
};
const flow = {
  priorityLevelConfiguration: { name: "high" },
  rules: [
    {
      subjects: [{ kind: "User", user: { name: "jane" } }],
      resourceRules: [{ verbs: ["*"], apiGroups: ["*"], resources: ["*"] }],
    },
  ],
};
const limited = { type: "Limited", limited: { limitResponse: { type: "Queue", queuing: {} } } };

describe("a valid object is printed", () => {
  it.each<[string, string, object, unknown[]]>([
    [ADMISSION, "ValidatingWebhookConfiguration", webhook(), [1]],
    [ADMISSION, "MutatingWebhookConfiguration", webhook(), [1]],
    [ADMISSION, "ValidatingAdmissionPolicy", { spec: policy }, [1, "v1/ConfigMap"]],
    [ADMISSION, "ValidatingAdmissionPolicyBinding", { spec: binding }, ["p", "c"]],
    [FLOWS, "FlowSchema", { spec: flow }, ["high", 1000, "<none>"]],
    [FLOWS, "PriorityLevelConfiguration", { spec: limited }, ["Limited", "30", "64", "8", "50"]],
  ])("%s %s", (apiVersion, kind, content, cells) => {
    const resource = resourceForKind(apiVersion, kind)!;
    const object = objectOf(apiVersion, kind, content, "a");
    expect(validateCreate(resource, object)).toEqual([]);
    const [name, ...rest] = tableFor(resource, [object], { now: 0 }).rows[0]!.cells;
    expect([name, ...rest.slice(0, cells.length)]).toEqual(["a", ...cells]);
  });

  it("an APIService with its server", () => {
    const spec = { group: "a.b", version: "v1", groupPriorityMinimum: 1, versionPriority: 1 };
    const object = objectOf("apiregistration.k8s.io/v1", "APIService", { spec }, "v1.a.b");
    const resource = resourceForKind("apiregistration.k8s.io/v1", "APIService")!;
    expect(validateCreate(resource, object)).toEqual([]);
    expect(tableFor(resource, [object], { now: 0 }).rows[0]!.cells).toEqual([
      "v1.a.b",
      "Local",
      "Unknown",
      "<unknown>",
    ]);
    const renamed = { ...object, metadata: { name: "v2.a.b" } };
    expect(validateCreate(resource, renamed).map(({ field }) => field)).toEqual(["metadata.name"]);
  });
});

it.each<[string, string, object, string]>([
  [
    ADMISSION,
    "ValidatingWebhookConfiguration",
    webhook({ name: "short" }),
    'webhooks[0].name: Invalid value: "short": should be a domain with at least three segments separated by dots',
  ],
  [
    ADMISSION,
    "ValidatingWebhookConfiguration",
    webhook({ clientConfig: { url: "http://a.example.com" } }),
    "webhooks[0].clientConfig.url: Invalid value: \"http://a.example.com\": 'https' is the only allowed URL scheme; desired format: https://host[/path]",
  ],
  [
    ADMISSION,
    "MutatingWebhookConfiguration",
    webhook({ rules: [{ ...rule, operations: ["*", "CREATE"] }] }),
    `webhooks[0].rules[0].operations: Invalid value: ["*","CREATE"]: if '*' is present, must not specify other operations`,
  ],
  [
    ADMISSION,
    "ValidatingAdmissionPolicy",
    { spec: { ...policy, matchConstraints: {} } },
    "spec.matchConstraints.resourceRules: Required value",
  ],
  [
    ADMISSION,
    "MutatingWebhookConfiguration",
    webhook({ matchConditions: [{ name: "c", expression: "object.spec" }] }),
    'webhooks[0].matchConditions[0].expression: Invalid value: "object.spec": must evaluate to bool',
  ],
  [
    ADMISSION,
    "ValidatingWebhookConfiguration",
    webhook({ matchConditions: [{ name: "c", expression: "request.user == 'a'" }] }),
    `webhooks[0].matchConditions[0].expression: Invalid value: "request.user == 'a'": compilation failed: ERROR: <input>:1:8: undefined field 'user'\n | request.user == 'a'\n | .......^`,
  ],
  [
    ADMISSION,
    "ValidatingAdmissionPolicy",
    { spec: { ...policy, variables: [{ name: "a-b", expression: "1" }] } },
    'spec.variables[0].name: Invalid value: "a-b": name is not a valid CEL identifier',
  ],
  [
    ADMISSION,
    "ValidatingAdmissionPolicy",
    { spec: { ...policy, validations: [{ expression: "true", messageExpression: "1" }] } },
    'spec.validations[0].messageExpression: Invalid value: "1": must evaluate to string',
  ],
  [
    ADMISSION,
    "ValidatingAdmissionPolicy",
    { spec: { ...policy, validations: [{ expression: "true", reason: "NotFound" }] } },
    'spec.validations[0].reason: Unsupported value: "NotFound": supported values: "Forbidden", "Invalid", "RequestEntityTooLarge", "Unauthorized"',
  ],
  [
    ADMISSION,
    "ValidatingAdmissionPolicy",
    { spec: { ...policy, validations: [{}] } },
    "spec.validations[0].expression: Required value",
  ],
  [
    ADMISSION,
    "ValidatingAdmissionPolicyBinding",
    { spec: { ...binding, validationActions: ["Block"] } },
    'spec.validationActions[0]: Unsupported value: "Block": supported values: "Audit", "Deny", "Warn"',
  ],
  [
    FLOWS,
    "FlowSchema",
    { spec: { ...flow, rules: [{ ...flow.rules[0], subjects: [{ kind: "Group" }] }] } },
    "spec.rules[0].subjects[0].group: Required value: group is required when subject kind is 'Group'",
  ],
  [
    FLOWS,
    "PriorityLevelConfiguration",
    { spec: { type: "Limited" } },
    "spec.limited: Required value: must not be empty when type is Limited",
  ],
])("%s %s with %j is rejected", (apiVersion, kind, content, expected) => {
  const errors = validateCreate(resourceForKind(apiVersion, kind)!, objectOf(apiVersion, kind, content, "a"));
  expect(errors.map(({ field, message }) => `${field}: ${message}`)).toEqual([expected]);
});

it.each<[string, string, object, string[]]>([
  [
    "apiregistration.k8s.io/v1",
    "APIService",
    { group: "a.b", version: "v1", groupPriorityMinimum: 20_001, versionPriority: 0 },
    ["spec.groupPriorityMinimum", "spec.versionPriority"],
  ],
  [
    FLOWS,
    "PriorityLevelConfiguration",
    { type: "Limited", limited: { lendablePercent: 101, limitResponse: { type: "Queue", queuing: { queues: 4 } } } },
    ["spec.limited.lendablePercent", "spec.limited.limitResponse.queuing.handSize"],
  ],
])("%s %s rejects numbers that are out of range", (apiVersion, kind, spec, fields) => {
  const errors = validateCreate(resourceForKind(apiVersion, kind)!, objectOf(apiVersion, kind, { spec }, "v1.a.b"));
  expect(errors.map(({ field }) => field)).toEqual(fields);
});
