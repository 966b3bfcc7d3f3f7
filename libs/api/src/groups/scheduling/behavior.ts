import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, printer, text } from "../../behavior/column.ts";
import { immutable } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { MAX_USER_PRIORITY, PREEMPT, SYSTEM_PRIORITY_CLASSES } from "./priority.ts";
import { PRIORITYCLASSES } from "./resources.ts";
import type { PriorityClass } from "./schema.ts";

function defaultPriorityClass(priorityClass: PriorityClass): void {
  priorityClass.value ??= 0;
  priorityClass.preemptionPolicy ??= PREEMPT;
}

function validatePriorityClass({ metadata, value = 0, globalDefault }: PriorityClass, problems: Problems): void {
  if (!metadata.name.startsWith("system-")) {
    if (value > MAX_USER_PRIORITY) {
      problems.forbidden("value", `maximum allowed value of a user defined priority is ${MAX_USER_PRIORITY}`);
    }
    return;
  }
  const known = SYSTEM_PRIORITY_CLASSES.find((one) => one.metadata.name === metadata.name);
  if (known?.value === value && globalDefault !== true) return;
  const detail = "priority class names with 'system-' prefix are reserved for system use only";
  problems.forbidden("metadata.name", detail);
}

function validatePriorityClassUpdate(object: PriorityClass, old: PriorityClass, problems: Problems): void {
  if ((object.value ?? 0) !== (old.value ?? 0)) problems.forbidden("value", "may not be changed in an update.");
  immutable("preemptionPolicy", object.preemptionPolicy, old.preemptionPolicy, problems);
}

const priorityClassPrinter = printer<PriorityClass>([
  NAME,
  count("Value", "Priority of the Pods.", ({ value }: PriorityClass) => value ?? 0),
  text(
    "Global-Default",
    "Whether this is the default for Pods without a priority class.",
    ({ globalDefault }: PriorityClass) => {
      return String(globalDefault ?? false);
    },
  ),
  AGE,
  text("PreemptionPolicy", "Preemption policy of the Pods.", ({ preemptionPolicy }: PriorityClass) => {
    return preemptionPolicy ?? "";
  }),
]);

export const SCHEDULING_BEHAVIORS = [
  behavior(PRIORITYCLASSES, {
    defaults: defaultPriorityClass,
    validate: validatePriorityClass,
    validateUpdate: validatePriorityClassUpdate,
    printer: priorityClassPrinter,
  }),
];
