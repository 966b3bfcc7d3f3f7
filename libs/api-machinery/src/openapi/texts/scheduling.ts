import { PriorityClass } from "@trireme/api";
import { type Text, text } from "./text.ts";

export const SCHEDULING_TEXTS: readonly Text[] = [
  text(PriorityClass, "Named priority of Pods. Pods with a higher priority are scheduled first.", {
    value: "Priority of the Pods. At most 1000000000. Immutable.",
    globalDefault: "Whether Pods without a class get this one. Only one class can be the default.",
    description: "Description of the class.",
    preemptionPolicy: "PreemptLowerPriority or Never. Default: PreemptLowerPriority. Immutable.",
  }),
];
