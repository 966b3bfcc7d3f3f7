import type { APIService, FlowSchema, PriorityLevelConfiguration } from "../kinds.ts";
import { SERVED_RESOURCES } from "../resources.ts";
import type { Problems } from "./field-error.ts";
import { dns1035LabelProblems, dnsSubdomainProblems } from "./names.ts";
import { inRange } from "./numbers.ts";

const MAX_PRECEDENCE = 10_000;

export function validateFlowSchema({ metadata, spec }: FlowSchema, problems: Problems): void {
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

export function validatePriorityLevel({ spec }: PriorityLevelConfiguration, problems: Problems): void {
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

const BUILT_IN_GROUPS: ReadonlySet<string> = new Set(SERVED_RESOURCES.map(({ group }) => group));

export function validateApiService({ metadata, spec }: APIService, problems: Problems): void {
  if (spec === undefined) return;
  const { group = "", version = "", service } = spec;
  const wanted = `${version}.${group}`;
  if (metadata.name !== wanted) {
    problems.invalid("metadata.name", metadata.name, `must be \`spec.version+"."+spec.group\`: "${wanted}"`);
  }
  inRange("spec.groupPriorityMinimum", spec.groupPriorityMinimum, 1, 20_000, problems);
  inRange("spec.versionPriority", spec.versionPriority, 1, 1000, problems);
  problems.each("spec.version", version, dns1035LabelProblems(version));
  if (group !== "") problems.each("spec.group", group, dnsSubdomainProblems(group));
  if (service === undefined && spec.insecureSkipTLSVerify === true) {
    problems.invalid("spec.insecureSkipTLSVerify", true, "local APIServices may not have insecureSkipTLSVerify");
  }
  // metrics.k8s.io is exempt so that metrics-server can replace the built-in implementation.
  if (service !== undefined && BUILT_IN_GROUPS.has(group) && group !== "metrics.k8s.io") {
    problems.forbidden("spec.service", "the group is reserved for built-in resources");
  }
  if (service === undefined) return;
  for (const key of ["namespace", "name"] as const) if (!service[key]) problems.required(`spec.service.${key}`);
  inRange("spec.service.port", service.port, 1, 65_535, problems);
  if (spec.insecureSkipTLSVerify === true && spec.caBundle) {
    problems.invalid("spec.insecureSkipTLSVerify", true, "may not be true if caBundle is present");
  }
}
