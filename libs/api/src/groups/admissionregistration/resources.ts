import { type Resource, define } from "../../schema/resource.ts";
import {
  MutatingAdmissionPolicy,
  MutatingAdmissionPolicyBinding,
  MutatingWebhookConfiguration,
  ValidatingAdmissionPolicy,
  ValidatingAdmissionPolicyBinding,
  ValidatingWebhookConfiguration,
} from "./schema.ts";

export const VALIDATINGWEBHOOKCONFIGURATIONS = define<ValidatingWebhookConfiguration>(
  ValidatingWebhookConfiguration,
  "validatingwebhookconfigurations",
  { namespaced: false, categories: ["api-extensions"] },
);
export const MUTATINGWEBHOOKCONFIGURATIONS = define<MutatingWebhookConfiguration>(
  MutatingWebhookConfiguration,
  "mutatingwebhookconfigurations",
  { namespaced: false, categories: ["api-extensions"] },
);
export const VALIDATINGADMISSIONPOLICIES = define<ValidatingAdmissionPolicy>(
  ValidatingAdmissionPolicy,
  "validatingadmissionpolicies",
  { namespaced: false, categories: ["api-extensions"], status: true },
);
export const VALIDATINGADMISSIONPOLICYBINDINGS = define<ValidatingAdmissionPolicyBinding>(
  ValidatingAdmissionPolicyBinding,
  "validatingadmissionpolicybindings",
  { namespaced: false, categories: ["api-extensions"] },
);
export const MUTATINGADMISSIONPOLICIES = define<MutatingAdmissionPolicy>(
  MutatingAdmissionPolicy,
  "mutatingadmissionpolicies",
  { namespaced: false, categories: ["api-extensions"] },
);
export const MUTATINGADMISSIONPOLICYBINDINGS = define<MutatingAdmissionPolicyBinding>(
  MutatingAdmissionPolicyBinding,
  "mutatingadmissionpolicybindings",
  { namespaced: false, categories: ["api-extensions"] },
);

export const ADMISSIONREGISTRATION_RESOURCES: readonly Resource[] = [
  VALIDATINGWEBHOOKCONFIGURATIONS,
  MUTATINGWEBHOOKCONFIGURATIONS,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  MUTATINGADMISSIONPOLICIES,
  MUTATINGADMISSIONPOLICYBINDINGS,
];
