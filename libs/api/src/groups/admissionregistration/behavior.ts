/** Validation compiles CEL expressions, so it is in `rules/` of api-machinery. */
import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, printer, text } from "../../behavior/column.ts";
import { HTTPS_PORT } from "../../values/address.ts";
import {
  MUTATINGADMISSIONPOLICIES,
  MUTATINGADMISSIONPOLICYBINDINGS,
  MUTATINGWEBHOOKCONFIGURATIONS,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  VALIDATINGWEBHOOKCONFIGURATIONS,
} from "./resources.ts";
import type {
  AdmissionPolicy,
  AdmissionPolicyBinding,
  MatchResources,
  MutatingAdmissionPolicy,
  MutatingWebhookConfiguration,
  RuleWithOperations,
  ValidatingAdmissionPolicy,
  ValidatingWebhookConfiguration,
} from "./schema.ts";

const WEBHOOK_TIMEOUT_SECONDS = 10;

function defaultMutatingWebhooks(configuration: MutatingWebhookConfiguration): void {
  defaultWebhooks(configuration);
  for (const webhook of configuration.webhooks ?? []) webhook.reinvocationPolicy ??= "Never";
}

/** Kubernetes' defaults for admission webhooks. */
function defaultWebhooks({ webhooks }: ValidatingWebhookConfiguration | MutatingWebhookConfiguration): void {
  for (const webhook of webhooks ?? []) {
    webhook.failurePolicy ??= "Fail";
    webhook.matchPolicy ??= "Equivalent";
    webhook.namespaceSelector ??= {};
    webhook.objectSelector ??= {};
    webhook.timeoutSeconds ??= WEBHOOK_TIMEOUT_SECONDS;
    if (webhook.clientConfig?.service) webhook.clientConfig.service.port ??= HTTPS_PORT;
    defaultRules(webhook.rules);
  }
}

function defaultRules(rules: readonly RuleWithOperations[] | undefined): void {
  for (const rule of rules ?? []) rule.scope ??= "*";
}

function defaultAdmissionPolicy({ spec }: AdmissionPolicy): void {
  if (!spec) return;
  spec.failurePolicy ??= "Fail";
  if (spec.matchConstraints) defaultMatch(spec.matchConstraints);
}

function defaultAdmissionPolicyBinding({ spec }: AdmissionPolicyBinding): void {
  if (spec?.matchResources) defaultMatch(spec.matchResources);
}

function defaultMatch(match: MatchResources): void {
  match.matchPolicy ??= "Equivalent";
  match.namespaceSelector ??= {};
  match.objectSelector ??= {};
  defaultRules(match.resourceRules);
  defaultRules(match.excludeResourceRules);
}

const webhookPrinter = printer<ValidatingWebhookConfiguration | MutatingWebhookConfiguration>([
  NAME,
  count("Webhooks", "Number of webhooks.", ({ webhooks }) => (webhooks ?? []).length),
  AGE,
]);

const PARAM_KIND = text("ParamKind", "Kind of the parameters.", ({ spec: { paramKind } }: AdmissionPolicy) => {
  return paramKind === undefined ? "<unset>" : `${paramKind.apiVersion}/${paramKind.kind}`;
});

const validatingPolicyPrinter = printer<ValidatingAdmissionPolicy>([
  NAME,
  count("Validations", "Number of validations.", ({ spec }) => (spec.validations ?? []).length),
  PARAM_KIND,
  AGE,
]);

const mutatingPolicyPrinter = printer<MutatingAdmissionPolicy>([
  NAME,
  count("Mutations", "Number of mutations.", ({ spec }) => (spec.mutations ?? []).length),
  PARAM_KIND,
  AGE,
]);

const bindingPrinter = printer<AdmissionPolicyBinding>([
  NAME,
  text("PolicyName", "Name of the policy.", ({ spec }) => spec.policyName ?? ""),
  text("ParamRef", "Object with parameters.", ({ spec: { paramRef } }) => {
    if (paramRef === undefined) return "<unset>";
    const { namespace, name = "*" } = paramRef;
    return namespace === undefined ? name : `${namespace}/${name}`;
  }),
  AGE,
]);

export const ADMISSIONREGISTRATION_BEHAVIORS = [
  behavior(VALIDATINGWEBHOOKCONFIGURATIONS, { defaults: defaultWebhooks, printer: webhookPrinter }),
  behavior(MUTATINGWEBHOOKCONFIGURATIONS, { defaults: defaultMutatingWebhooks, printer: webhookPrinter }),
  behavior(VALIDATINGADMISSIONPOLICIES, { defaults: defaultAdmissionPolicy, printer: validatingPolicyPrinter }),
  behavior(VALIDATINGADMISSIONPOLICYBINDINGS, { defaults: defaultAdmissionPolicyBinding, printer: bindingPrinter }),
  behavior(MUTATINGADMISSIONPOLICIES, { defaults: defaultAdmissionPolicy, printer: mutatingPolicyPrinter }),
  behavior(MUTATINGADMISSIONPOLICYBINDINGS, { defaults: defaultAdmissionPolicyBinding, printer: bindingPrinter }),
];
