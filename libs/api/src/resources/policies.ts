import { define } from "../define-resource.ts";
import type { Resource } from "../resource.ts";
import { ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding } from "../schema/admission-policies.ts";
import { APIService } from "../schema/apiregistration.ts";
import { FlowSchema, PriorityLevelConfiguration } from "../schema/flowcontrol.ts";
import { MutatingWebhookConfiguration, ValidatingWebhookConfiguration } from "../schema/webhooks.ts";

const CLUSTER = { namespaced: false };
const WITH_STATUS = { ...CLUSTER, status: true };
const EXTENSIONS = { ...CLUSTER, categories: ["api-extensions"] };

export const APISERVICES = define<APIService>(APIService, "apiservices", { ...EXTENSIONS, status: true });
export const VALIDATINGWEBHOOKCONFIGURATIONS = define<ValidatingWebhookConfiguration>(
  ValidatingWebhookConfiguration,
  "validatingwebhookconfigurations",
  EXTENSIONS,
);
export const MUTATINGWEBHOOKCONFIGURATIONS = define<MutatingWebhookConfiguration>(
  MutatingWebhookConfiguration,
  "mutatingwebhookconfigurations",
  EXTENSIONS,
);
export const VALIDATINGADMISSIONPOLICIES = define<ValidatingAdmissionPolicy>(
  ValidatingAdmissionPolicy,
  "validatingadmissionpolicies",
  { ...EXTENSIONS, status: true },
);
export const VALIDATINGADMISSIONPOLICYBINDINGS = define<ValidatingAdmissionPolicyBinding>(
  ValidatingAdmissionPolicyBinding,
  "validatingadmissionpolicybindings",
  EXTENSIONS,
);

/** Resources that configure how API requests are processed. */
export const POLICY_RESOURCES: readonly Resource[] = [
  define<FlowSchema>(FlowSchema, "flowschemas", WITH_STATUS),
  define<PriorityLevelConfiguration>(PriorityLevelConfiguration, "prioritylevelconfigurations", WITH_STATUS),
  VALIDATINGWEBHOOKCONFIGURATIONS,
  MUTATINGWEBHOOKCONFIGURATIONS,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  APISERVICES,
];
