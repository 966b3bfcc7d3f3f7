/** Admission webhook configurations and their request matching rules. */
import { type Infer, bytes, inline, int32, list, packageOf, ref, str } from "./message.ts";
import { LabelSelector, ObjectMeta } from "./meta.ts";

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
