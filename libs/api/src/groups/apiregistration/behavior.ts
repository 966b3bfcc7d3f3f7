import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { inRange } from "../../behavior/numbers.ts";
import { findCondition } from "../../objects/conditions.ts";
import { SERVED_RESOURCES } from "../../resources.ts";
import { HTTPS_PORT } from "../../values/address.ts";
import type { Problems } from "../../values/field-error.ts";
import { dns1035LabelProblems, dnsSubdomainProblems } from "../../values/names.ts";
import { APISERVICES } from "./resources.ts";
import type { APIService } from "./schema.ts";

function defaultApiService({ spec }: APIService): void {
  if (spec?.service) spec.service.port ??= HTTPS_PORT;
}

const BUILT_IN_GROUPS: ReadonlySet<string> = new Set(SERVED_RESOURCES.map(({ group }) => group));

function validateApiService({ metadata, spec }: APIService, problems: Problems): void {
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

const apiServicePrinter = printer<APIService>([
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

export const APIREGISTRATION_BEHAVIORS = [
  behavior(APISERVICES, { defaults: defaultApiService, validate: validateApiService, printer: apiServicePrinter }),
];
