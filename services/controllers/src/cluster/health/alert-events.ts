import type { Alert } from "@trireme/api";
import type { EventSpec } from "../../shared/context.ts";

/** Returns an event for each alert that has ended, begun, or changed its type or severity. The history keeps them. */
export function alertEvents(before: readonly Alert[], after: readonly Alert[]): EventSpec[] {
  const ended = before.filter(({ id }) => !after.some((alert) => alert.id === id));
  const raised = after.filter(
    ({ id, severity, type }) => !before.some((old) => old.id === id && old.type === type && old.severity === severity),
  );
  return [
    ...ended.map(({ summary }): EventSpec => ({ type: "Normal", reason: "Resolved", message: summary })),
    ...raised.map(({ reason, summary, type }): EventSpec => {
      return { type: "Warning", reason: type, message: reason ? `${summary}: ${reason}` : summary };
    }),
  ];
}
