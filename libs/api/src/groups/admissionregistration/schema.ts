/** Admission webhooks and admission policies. */
import { type Infer, bytes, inline, int32, int64, list, packageOf, ref, str } from "../../schema/message.ts";
import { Condition, LabelSelector, ObjectMeta } from "../../schema/meta.ts";

const admission = packageOf("io.k8s.api.admissionregistration.v1", "admissionregistration.k8s.io", "v1");

export const AdmissionRule = admission("Rule", {
  apiGroups: list(1, "string"),
  apiVersions: list(2, "string"),
  resources: list(3, "string"),
  scope: str(4).oneOf("*", "Cluster", "Namespaced").explicit(),
});

export const RuleWithOperations = admission("RuleWithOperations", {
  operations: list(1, "string"),
  ...inline(2, AdmissionRule),
});
export interface RuleWithOperations extends Infer<typeof RuleWithOperations> {}

export const MatchCondition = admission("MatchCondition", {
  name: str(1).required(),
  expression: str(2).required(),
});
export interface MatchCondition extends Infer<typeof MatchCondition> {}

export const WebhookServiceReference = admission("ServiceReference", {
  namespace: str(1).required(),
  name: str(2).required(),
  path: str(3).explicit(),
  port: int32(4).explicit(),
});

export const WebhookClientConfig = admission("WebhookClientConfig", {
  service: ref(1, WebhookServiceReference),
  caBundle: bytes(2),
  url: str(3).explicit(),
});
export interface WebhookClientConfig extends Infer<typeof WebhookClientConfig> {}

const webhook = {
  name: str(1).required(),
  clientConfig: ref(2, WebhookClientConfig).required(),
  rules: list(3, RuleWithOperations),
  failurePolicy: str(4).oneOf("Fail", "Ignore").explicit(),
  namespaceSelector: ref(5, LabelSelector),
  sideEffects: str(6).oneOf("None", "NoneOnDryRun").required(),
  timeoutSeconds: int32(7).explicit(),
  admissionReviewVersions: list(8, "string").required(),
  matchPolicy: str(9).oneOf("Equivalent", "Exact").explicit(),
};

export const ValidatingWebhook = admission("ValidatingWebhook", {
  ...webhook,
  objectSelector: ref(10, LabelSelector),
  matchConditions: list(11, MatchCondition).by("name"),
});
export interface ValidatingWebhook extends Infer<typeof ValidatingWebhook> {}

export const MutatingWebhook = admission("MutatingWebhook", {
  ...webhook,
  reinvocationPolicy: str(10).oneOf("IfNeeded", "Never").explicit(),
  objectSelector: ref(11, LabelSelector),
  matchConditions: list(12, MatchCondition).by("name"),
});
export interface MutatingWebhook extends Infer<typeof MutatingWebhook> {}

export const ValidatingWebhookConfiguration = admission.kind("ValidatingWebhookConfiguration", {
  metadata: ref(1, ObjectMeta).always(),
  webhooks: list(2, ValidatingWebhook).by("name"),
});
export interface ValidatingWebhookConfiguration extends Infer<typeof ValidatingWebhookConfiguration> {}

export const MutatingWebhookConfiguration = admission.kind("MutatingWebhookConfiguration", {
  metadata: ref(1, ObjectMeta).always(),
  webhooks: list(2, MutatingWebhook).by("name"),
});
export interface MutatingWebhookConfiguration extends Infer<typeof MutatingWebhookConfiguration> {}

export const NamedRuleWithOperations = admission.atomic("NamedRuleWithOperations", {
  resourceNames: list(1, "string"),
  ...inline(2, RuleWithOperations),
});
export interface NamedRuleWithOperations extends Infer<typeof NamedRuleWithOperations> {}

export const MatchResources = admission.atomic("MatchResources", {
  namespaceSelector: ref(1, LabelSelector),
  objectSelector: ref(2, LabelSelector),
  resourceRules: list(3, NamedRuleWithOperations),
  excludeResourceRules: list(4, NamedRuleWithOperations),
  matchPolicy: str(7).oneOf("Equivalent", "Exact").explicit(),
});
export interface MatchResources extends Infer<typeof MatchResources> {}

export const ParamKind = admission.atomic("ParamKind", {
  apiVersion: str(1),
  kind: str(2),
});

export const ParamRef = admission.atomic("ParamRef", {
  name: str(1),
  namespace: str(2),
  selector: ref(3, LabelSelector),
  parameterNotFoundAction: str(4).oneOf("Allow", "Deny").explicit(),
});

export const Validation = admission("Validation", {
  expression: str(1).required(),
  message: str(2),
  reason: str(3).explicit(),
  messageExpression: str(4),
});

export const Variable = admission.atomic("Variable", {
  name: str(1).required(),
  expression: str(2).required(),
});

export const AuditAnnotation = admission("AuditAnnotation", {
  key: str(1).required(),
  valueExpression: str(2).required(),
});

export const ValidatingAdmissionPolicySpec = admission("ValidatingAdmissionPolicySpec", {
  paramKind: ref(1, ParamKind),
  matchConstraints: ref(2, MatchResources),
  validations: list(3, Validation),
  failurePolicy: str(4).oneOf("Fail", "Ignore").explicit(),
  auditAnnotations: list(5, AuditAnnotation),
  matchConditions: list(6, MatchCondition).by("name"),
  variables: list(7, Variable).by("name"),
});
export interface ValidatingAdmissionPolicySpec extends Infer<typeof ValidatingAdmissionPolicySpec> {}

export const ExpressionWarning = admission("ExpressionWarning", {
  fieldRef: str(2).required(),
  warning: str(3).required(),
});

export const TypeChecking = admission("TypeChecking", {
  expressionWarnings: list(1, ExpressionWarning),
});

export const ValidatingAdmissionPolicyStatus = admission("ValidatingAdmissionPolicyStatus", {
  observedGeneration: int64(1),
  typeChecking: ref(2, TypeChecking),
  conditions: list(3, Condition).keyed("type"),
});

export const ValidatingAdmissionPolicy = admission.kind("ValidatingAdmissionPolicy", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ValidatingAdmissionPolicySpec).always(),
  status: ref(3, ValidatingAdmissionPolicyStatus),
});
export interface ValidatingAdmissionPolicy extends Infer<typeof ValidatingAdmissionPolicy> {}

export const ValidatingAdmissionPolicyBindingSpec = admission("ValidatingAdmissionPolicyBindingSpec", {
  policyName: str(1).required(),
  paramRef: ref(2, ParamRef),
  matchResources: ref(3, MatchResources),
  validationActions: list(4, "string").set().required(),
});
export interface ValidatingAdmissionPolicyBindingSpec extends Infer<typeof ValidatingAdmissionPolicyBindingSpec> {}

export const ValidatingAdmissionPolicyBinding = admission.kind("ValidatingAdmissionPolicyBinding", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ValidatingAdmissionPolicyBindingSpec).required(),
});
export interface ValidatingAdmissionPolicyBinding extends Infer<typeof ValidatingAdmissionPolicyBinding> {}

export const ApplyConfiguration = admission("ApplyConfiguration", {
  expression: str(1),
});

export const JSONPatch = admission("JSONPatch", {
  expression: str(1),
});

export const Mutation = admission("Mutation", {
  patchType: str(2).oneOf("ApplyConfiguration", "JSONPatch").required(),
  applyConfiguration: ref(3, ApplyConfiguration),
  jsonPatch: ref(4, JSONPatch),
});

export const MutatingAdmissionPolicySpec = admission("MutatingAdmissionPolicySpec", {
  paramKind: ref(1, ParamKind),
  matchConstraints: ref(2, MatchResources),
  variables: list(3, Variable),
  mutations: list(4, Mutation),
  failurePolicy: str(5).oneOf("Fail", "Ignore").explicit(),
  matchConditions: list(6, MatchCondition).by("name"),
  reinvocationPolicy: str(7).oneOf("IfNeeded", "Never"),
});
export interface MutatingAdmissionPolicySpec extends Infer<typeof MutatingAdmissionPolicySpec> {}

export const MutatingAdmissionPolicy = admission.kind("MutatingAdmissionPolicy", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, MutatingAdmissionPolicySpec).always(),
});
export interface MutatingAdmissionPolicy extends Infer<typeof MutatingAdmissionPolicy> {}

export const MutatingAdmissionPolicyBindingSpec = admission("MutatingAdmissionPolicyBindingSpec", {
  policyName: str(1),
  paramRef: ref(2, ParamRef),
  matchResources: ref(3, MatchResources),
});
export interface MutatingAdmissionPolicyBindingSpec extends Infer<typeof MutatingAdmissionPolicyBindingSpec> {}

export const MutatingAdmissionPolicyBinding = admission.kind("MutatingAdmissionPolicyBinding", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, MutatingAdmissionPolicyBindingSpec).always(),
});
export interface MutatingAdmissionPolicyBinding extends Infer<typeof MutatingAdmissionPolicyBinding> {}

export type AdmissionPolicy = ValidatingAdmissionPolicy | MutatingAdmissionPolicy;
export type AdmissionPolicyBinding = ValidatingAdmissionPolicyBinding | MutatingAdmissionPolicyBinding;
