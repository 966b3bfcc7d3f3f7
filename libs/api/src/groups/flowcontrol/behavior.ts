import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, printer, text } from "../../behavior/column.ts";
import { inRange } from "../../behavior/numbers.ts";
import { findCondition } from "../../objects/conditions.ts";
import type { Problems } from "../../values/field-error.ts";
import { FLOWSCHEMAS, PRIORITYLEVELCONFIGURATIONS } from "./resources.ts";
import type { FlowSchema, PriorityLevelConfiguration } from "./schema.ts";

function defaultFlowSchema({ spec }: FlowSchema): void {
  if (spec && !spec.matchingPrecedence) spec.matchingPrecedence = 1000;
}

function defaultPriorityLevel({ spec }: PriorityLevelConfiguration): void {
  if (spec?.exempt) {
    spec.exempt.nominalConcurrencyShares ??= 0;
    spec.exempt.lendablePercent ??= 0;
  }
  if (!spec?.limited) return;
  spec.limited.nominalConcurrencyShares ??= 30;
  spec.limited.lendablePercent ??= 0;
  const { queuing } = spec.limited.limitResponse ?? {};
  if (!queuing) return;
  queuing.handSize ||= 8;
  queuing.queues ||= 64;
  queuing.queueLengthLimit ||= 50;
}

const MAX_PRECEDENCE = 10_000;

function validateFlowSchema({ metadata, spec }: FlowSchema, problems: Problems): void {
  if (spec === undefined) return;
  const { matchingPrecedence: precedence = 0, rules = [] } = spec;
  if (precedence < 1 || precedence > MAX_PRECEDENCE) {
    const message = `must be a value between 1 and ${MAX_PRECEDENCE}, both inclusive`;
    problems.invalid("spec.matchingPrecedence", precedence, message);
  } else if (precedence === 1 && metadata.name !== "exempt") {
    problems.invalid(
      "spec.matchingPrecedence",
      precedence,
      "only the schema named 'exempt' may have matchingPrecedence 1",
    );
  }
  for (const [index, { subjects = [], resourceRules = [], nonResourceRules = [] }] of rules.entries()) {
    const at = `spec.rules[${index}]`;
    if (subjects.length === 0) problems.required(`${at}.subjects`, "subjects must contain at least one value");
    if (resourceRules.length === 0 && nonResourceRules.length === 0) {
      problems.required(at, "at least one of resourceRules and nonResourceRules has to be non-empty");
    }
    for (const [subjectIndex, subject] of subjects.entries()) {
      const key = { User: "user", Group: "group", ServiceAccount: "serviceAccount" }[subject.kind];
      if (key === undefined || Object.hasOwn(subject, key)) continue;
      problems.required(
        `${at}.subjects[${subjectIndex}].${key}`,
        `${key} is required when subject kind is '${subject.kind}'`,
      );
    }
  }
}

function validatePriorityLevel({ spec }: PriorityLevelConfiguration, problems: Problems): void {
  if (spec === undefined) return;
  const { type, exempt, limited } = spec;
  if (type === "Exempt" && limited !== undefined) {
    problems.forbidden("spec.limited", "must be nil if the type is not Limited");
  }
  if (type !== "Limited") return;
  if (exempt !== undefined) problems.forbidden("spec.exempt", "must be nil if the type is Limited");
  if (limited === undefined) return problems.required("spec.limited", "must not be empty when type is Limited");
  const { nominalConcurrencyShares: shares = 0, limitResponse } = limited;
  if (shares < 0) {
    problems.invalid("spec.limited.nominalConcurrencyShares", shares, "must be a non-negative integer");
  }
  inRange("spec.limited.borrowingLimitPercent", limited.borrowingLimitPercent, 0, 2 ** 31 - 1, problems);
  inRange("spec.limited.lendablePercent", limited.lendablePercent, 0, 100, problems);
  const { handSize, queues = 0 } = limitResponse?.queuing ?? {};
  inRange("spec.limited.limitResponse.queuing.handSize", handSize, 1, queues, problems);
  if (limitResponse?.type === "Reject" && limitResponse.queuing !== undefined) {
    problems.forbidden(
      "spec.limited.limitResponse.queuing",
      "must be nil if limited.limitResponse.type is not Limited",
    );
  }
  if (limitResponse?.type === "Queue" && limitResponse.queuing === undefined) {
    const message = "must not be empty if limited.limitResponse.type is Limited";
    problems.required("spec.limited.limitResponse.queuing", message);
  }
}

const numberOrNone = (value: number | undefined): string => (value === undefined ? "<none>" : String(value));

const flowSchemaPrinter = printer<FlowSchema>([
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

const priorityLevelPrinter = printer<PriorityLevelConfiguration>([
  NAME,
  text("Type", "Limited or Exempt.", ({ spec }: PriorityLevelConfiguration) => spec.type ?? ""),
  text("NominalConcurrencyShares", "Share of the capacity.", ({ spec }: PriorityLevelConfiguration) => {
    return numberOrNone((spec.limited ?? spec.exempt)?.nominalConcurrencyShares);
  }),
  text("Queues", "Number of queues.", ({ spec }: PriorityLevelConfiguration) => {
    return numberOrNone(spec.limited?.limitResponse?.queuing?.queues);
  }),
  text("HandSize", "Queues per flow.", ({ spec }: PriorityLevelConfiguration) => {
    return numberOrNone(spec.limited?.limitResponse?.queuing?.handSize);
  }),
  text("QueueLengthLimit", "Maximum length of a queue.", ({ spec }: PriorityLevelConfiguration) => {
    return numberOrNone(spec.limited?.limitResponse?.queuing?.queueLengthLimit);
  }),
  AGE,
]);

export const FLOWCONTROL_BEHAVIORS = [
  behavior(FLOWSCHEMAS, { defaults: defaultFlowSchema, validate: validateFlowSchema, printer: flowSchemaPrinter }),
  behavior(PRIORITYLEVELCONFIGURATIONS, {
    defaults: defaultPriorityLevel,
    validate: validatePriorityLevel,
    printer: priorityLevelPrinter,
  }),
];
