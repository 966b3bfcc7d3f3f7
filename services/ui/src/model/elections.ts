import type { ServerStatus } from "@trireme/extensions";
import type { Status } from "./status.ts";

/** Returns what has happened to the servers between two observations, in the probable order. */
export function transitionsOf(before: readonly ServerStatus[], after: readonly ServerStatus[]): Status[] {
  const leaderOf = (servers: readonly ServerStatus[]): ServerStatus | undefined =>
    servers.filter(({ raft }) => raft?.role === "leader").toSorted((a, b) => b.raft!.term - a.raft!.term)[0];
  const [old, leader] = [leaderOf(before), leaderOf(after)];
  const availability = after.flatMap(({ name, raft }): Status[] => {
    const known = before.find((one) => one.name === name);
    if (known === undefined) return [{ tone: "ok", label: `${name} has joined.` }];
    if (known.raft !== undefined && raft === undefined) {
      return [{ tone: "failed", label: `${name}${name === old?.name ? ", the leader," : ""} has stopped responding.` }];
    }
    return known.raft === undefined && raft !== undefined ? [{ tone: "ok", label: `${name} responds again.` }] : [];
  });
  if (leader === undefined)
    return old === undefined
      ? availability
      : [...availability, { tone: "busy", label: "There is no leader. An election is needed." }];
  if (leader.raft!.term === old?.raft!.term) return availability;
  return [...availability, { tone: "ok", label: `${leader.name} was elected leader for term ${leader.raft!.term}.` }];
}
