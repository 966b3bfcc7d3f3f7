import type {
  APIService,
  FlowSchema,
  MutatingWebhookConfiguration,
  PriorityLevelConfiguration,
  ValidatingAdmissionPolicy,
  ValidatingAdmissionPolicyBinding,
  ValidatingWebhookConfiguration,
} from "../kinds.ts";
import { findCondition } from "../resource.ts";
import { AGE, NAME, count, printer, text } from "./column.ts";

const orNone = (value: number | undefined): string => (value === undefined ? "<none>" : String(value));

export const flowSchemaPrinter = printer<FlowSchema>([
  NAME,
  text("PriorityLevel", "Priority level of the requests.", ({ spec }: FlowSchema) => {
    return spec.priorityLevelConfiguration?.name ?? "";
  }),
  count("MatchingPrecedence", "Order of the schemas.", ({ spec }: FlowSchema) => spec.matchingPrecedence ?? 0),
  text("DistinguisherMethod", "Method that distinguishes flows.", ({ spec }: FlowSchema) => {
    return spec.distinguisherMethod?.type ?? "<none>";
  }),
  AGE,
  text("MissingPL", "Whether the priority level is missing.", ({ status }: FlowSchema) => {
    return findCondition(status, "Dangling")?.status ?? "?";
  }),
]);

export const priorityLevelPrinter = printer<PriorityLevelConfiguration>([
  NAME,
  text("Type", "Limited or Exempt.", ({ spec }: PriorityLevelConfiguration) => spec.type ?? ""),
  text("NominalConcurrencyShares", "Share of the capacity.", ({ spec }: PriorityLevelConfiguration) => {
    return orNone((spec.limited ?? spec.exempt)?.nominalConcurrencyShares);
  }),
  text("Queues", "Number of queues.", ({ spec }: PriorityLevelConfiguration) => {
    return orNone(spec.limited?.limitResponse?.queuing?.queues);
  }),
  text("HandSize", "Queues per flow.", ({ spec }: PriorityLevelConfiguration) => {
    return orNone(spec.limited?.limitResponse?.queuing?.handSize);
  }),
  text("QueueLengthLimit", "Maximum length of a queue.", ({ spec }: PriorityLevelConfiguration) => {
    return orNone(spec.limited?.limitResponse?.queuing?.queueLengthLimit);
  }),
  AGE,
]);

export const webhookPrinter = printer<ValidatingWebhookConfiguration | MutatingWebhookConfiguration>([
  NAME,
  count("Webhooks", "Number of webhooks.", ({ webhooks }) => (webhooks ?? []).length),
  AGE,
]);

export const admissionPolicyPrinter = printer<ValidatingAdmissionPolicy>([
  NAME,
  count("Validations", "Number of validations.", ({ spec }: ValidatingAdmissionPolicy) => {
    return (spec.validations ?? []).length;
  }),
  text("ParamKind", "Kind of the parameters.", ({ spec: { paramKind } }: ValidatingAdmissionPolicy) => {
    return paramKind === undefined ? "<unset>" : `${paramKind.apiVersion}/${paramKind.kind}`;
  }),
  AGE,
]);

export const admissionPolicyBindingPrinter = printer<ValidatingAdmissionPolicyBinding>([
  NAME,
  text("PolicyName", "Name of the policy.", ({ spec }: ValidatingAdmissionPolicyBinding) => spec.policyName),
  text("ParamRef", "Object with parameters.", ({ spec: { paramRef } }: ValidatingAdmissionPolicyBinding) => {
    if (paramRef === undefined) return "<unset>";
    const { namespace, name = "*" } = paramRef;
    return namespace === undefined ? name : `${namespace}/${name}`;
  }),
  AGE,
]);

export const apiServicePrinter = printer<APIService>([
  NAME,
  text("Service", "Service that serves the group.", ({ spec: { service } }: APIService) => {
    return service === undefined ? "Local" : `${service.namespace}/${service.name}`;
  }),
  text("Available", "Whether the group is available.", ({ status }: APIService) => {
    const { status: available = "Unknown", reason } = findCondition(status, "Available") ?? {};
    return available === "True" || !reason ? available : `${available} (${reason})`;
  }),
  AGE,
]);
