import type { PriorityClass } from "../kinds.ts";
import { PREEMPT } from "../priority.ts";

export function defaultPriorityClass(priorityClass: PriorityClass): void {
  priorityClass.value ??= 0;
  priorityClass.preemptionPolicy ??= PREEMPT;
}
