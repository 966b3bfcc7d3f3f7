import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { immutable } from "../../behavior/metadata.ts";
import { inRange } from "../../behavior/numbers.ts";
import type { Problems } from "../../values/field-error.ts";
import { dnsLabelProblems } from "../../values/names.ts";
import { CLONE_ALLOWANCES, type ProjectClone } from "./clone.ts";
import { PROJECTCLONES } from "./resources.ts";

const DAY_SECONDS = 86_400;

function validate({ metadata: { name, namespace }, spec }: ProjectClone, problems: Problems): void {
  problems.each("metadata.name", name, dnsLabelProblems(name));
  if (name === namespace) problems.invalid("metadata.name", name, "must differ from the name of the project");
  inRange("spec.ttlSeconds", spec.ttlSeconds, 1, 365 * DAY_SECONDS, problems);
  inRange("spec.timeoutSeconds", spec.timeoutSeconds, 0, DAY_SECONDS, problems);
  for (const [index, value] of (spec.allow ?? []).entries()) {
    const path = `spec.allow[${index}]`;
    if (!CLONE_ALLOWANCES.some((one) => one === value)) problems.notSupported(path, value, CLONE_ALLOWANCES);
    else if (spec.allow!.indexOf(value) < index) problems.duplicate(path, value);
  }
}

export const CLONE_BEHAVIOR = behavior(PROJECTCLONES, {
  defaults(clone) {
    (clone.spec ??= {}).ttlSeconds ||= DAY_SECONDS;
  },
  validate,
  validateUpdate({ spec }, old, problems) {
    for (const key of ["allow", "at", "verify"] as const) immutable(`spec.${key}`, spec[key], old.spec[key], problems);
  },
  printer: printer<ProjectClone>([
    NAME,
    text("Phase", "Phase of the copy.", ({ status }: ProjectClone) => status?.phase ?? "Pending"),
    text("Message", "Details of the phase.", ({ status }: ProjectClone) => status?.message?.split("\n")[0] ?? ""),
    AGE,
  ]),
});
