import type { Pod } from "./kinds.ts";

/** Whether a pod is in a terminal phase, so that its containers never run again. */
export function isPodTerminal({ status }: Pod): boolean {
  return status?.phase === "Succeeded" || status?.phase === "Failed";
}
