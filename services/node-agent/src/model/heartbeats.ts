import type { Node } from "@trireme/api";

/** Returns a status as text, for comparisons that ignore heartbeat times and the order of conditions. */
export function withoutHeartbeats(status: Node["status"]): string {
  const conditions = status?.conditions?.map((condition) => ({ ...condition, lastHeartbeatTime: "" }));
  return JSON.stringify({ ...status, conditions: conditions?.toSorted((a, b) => (a.type < b.type ? -1 : 1)) });
}

/** Whether two versions of a Node differ only by the periodic status update of its agent. */
export function isHeartbeat(old: Node, next: Node): boolean {
  const textOf = ({ metadata: { uid, labels, annotations }, spec, status }: Node): string =>
    JSON.stringify([uid, labels, annotations, spec]) + withoutHeartbeats(status);
  return textOf(old) === textOf(next);
}
