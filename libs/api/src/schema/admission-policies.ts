/** ValidatingAdmissionPolicies and their bindings. */
import { type Infer, inline, int64, list, packageOf, ref, str } from "./message.ts";
import { Condition, LabelSelector, ObjectMeta } from "./meta.ts";
import { MatchCondition, RuleWithOperations } from "./webhooks.ts";

const admission = packageOf("io.k8s.api.admissionregistration.v1", "admissionregistration.k8s.io", "v1");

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
