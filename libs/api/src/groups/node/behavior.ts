import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { immutable, validateLabels } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { dnsLabelProblems } from "../../values/names.ts";
import { validateResources } from "../core/pods/validation/container.ts";
import { validateTolerations } from "../core/pods/validation/pod.ts";
import { RUNTIMECLASSES } from "./resources.ts";
import type { RuntimeClass } from "./schema.ts";

function validateRuntimeClass({ handler, overhead, scheduling }: RuntimeClass, problems: Problems): void {
  if (handler) problems.each("handler", handler, dnsLabelProblems(handler));
  if (overhead?.podFixed) validateResources({ limits: overhead.podFixed }, "overhead.podFixed", problems);
  validateLabels(scheduling?.nodeSelector, "scheduling.nodeSelector", problems);
  validateTolerations(scheduling?.tolerations, "scheduling.tolerations", problems);
}

function validateRuntimeClassUpdate(next: RuntimeClass, old: RuntimeClass, problems: Problems): void {
  immutable("handler", next.handler, old.handler, problems);
}

const runtimeClassPrinter = printer<RuntimeClass>([
  NAME,
  text("Handler", "Handler of the container runtime.", ({ handler }: RuntimeClass) => handler),
  AGE,
]);

export const NODE_BEHAVIORS = [
  behavior(RUNTIMECLASSES, {
    validate: validateRuntimeClass,
    validateUpdate: validateRuntimeClassUpdate,
    printer: runtimeClassPrinter,
  }),
];
