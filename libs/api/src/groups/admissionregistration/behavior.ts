/** Validation compiles CEL expressions, so it is in `rules/` of api-machinery. */
import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, printer, text } from "../../behavior/column.ts";
import { HTTPS_PORT } from "../../values/address.ts";
import {
  MUTATINGWEBHOOKCONFIGURATIONS,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  VALIDATINGWEBHOOKCONFIGURATIONS,
} from "./resources.ts";
import type {
  MatchResources,
  MutatingWebhookConfiguration,
  RuleWithOperations,
  ValidatingAdmissionPolicy,
  ValidatingAdmissionPolicyBinding,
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

function defaultAdmissionPolicy({ spec }: ValidatingAdmissionPolicy): void {
  if (!spec) return;
  spec.failurePolicy ??= "Fail";
  if (spec.matchConstraints) defaultMatch(spec.matchConstraints);
}

function defaultAdmissionPolicyBinding({ spec }: ValidatingAdmissionPolicyBinding): void {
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

const admissionPolicyPrinter = printer<ValidatingAdmissionPolicy>([
  NAME,
  count("Validations", "Number of validations.", ({ spec }: ValidatingAdmissionPolicy) => {
    return (spec.validations ?? []).length;
  }),
  text("ParamKind", "Kind of the parameters.", ({ spec: { paramKind } }: ValidatingAdmissionPolicy) => {
    return paramKind === undefined ? "<unset>" : `${paramKind.apiVersion}/${paramKind.kind}`;
  }),
  AGE,
]);

const admissionPolicyBindingPrinter = printer<ValidatingAdmissionPolicyBinding>([
  NAME,
  text("PolicyName", "Name of the policy.", ({ spec }: ValidatingAdmissionPolicyBinding) => spec.policyName),
  text("ParamRef", "Object with parameters.", ({ spec: { paramRef } }: ValidatingAdmissionPolicyBinding) => {
    if (paramRef === undefined) return "<unset>";
    const { namespace, name = "*" } = paramRef;
    return namespace === undefined ? name : `${namespace}/${name}`;
  }),
  AGE,
]);

export const ADMISSIONREGISTRATION_BEHAVIORS = [
  behavior(VALIDATINGWEBHOOKCONFIGURATIONS, { defaults: defaultWebhooks, printer: webhookPrinter }),
  behavior(MUTATINGWEBHOOKCONFIGURATIONS, { defaults: defaultMutatingWebhooks, printer: webhookPrinter }),
  behavior(VALIDATINGADMISSIONPOLICIES, { defaults: defaultAdmissionPolicy, printer: admissionPolicyPrinter }),
  behavior(VALIDATINGADMISSIONPOLICYBINDINGS, {
    defaults: defaultAdmissionPolicyBinding,
    printer: admissionPolicyBindingPrinter,
  }),
];
