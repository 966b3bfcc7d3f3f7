import type { ServerStatus } from "@trireme/contracts";
import { counted, listed } from "./format.ts";
import type { Status } from "./status.ts";

/** Returns how many more servers may fail before the store loses its quorum, as a sentence. */
export function quorumOf(servers: readonly ServerStatus[]): Status {
  const voters = servers.filter(({ isLearner }) => !isLearner);
  const slow = voters.filter(({ isSlow }) => isSlow).map(({ name }) => name);
  const up = voters.filter(({ raft }) => raft !== undefined).length + slow.length;
  const needed = Math.floor(voters.length / 2) + 1;
  if (up < needed) {
    const label = `No quorum: ${up} of ${voters.length} servers respond, and ${needed} ${needed === 1 ? "is" : "are"} needed.`;
    return { tone: "failed", label };
  }
  if (slow.length > 0) return { tone: "warning", label: `${listed(slow)} ${slow.length === 1 ? "is" : "are"} slow.` };
  if (!voters.some(({ raft }) => raft?.role === "leader")) return { tone: "busy", label: "Electing a leader." };
  if (voters.length === 1) return { tone: "ok", label: "The cluster depends on its only server." };
  const tone = up === voters.length ? "ok" : "warning";
  if (up > needed) return { tone, label: `The cluster can lose ${counted(up - needed, "server")}.` };
  return { tone, label: `The cluster cannot lose ${up === voters.length ? "a" : "another"} server.` };
}

/** Returns what has happened to the servers between two observations, in the probable order. */
export function transitionsOf(before: readonly ServerStatus[], after: readonly ServerStatus[]): Status[] {
  const leaderOf = (servers: readonly ServerStatus[]): ServerStatus | undefined =>
    servers.filter(({ raft }) => raft?.role === "leader").toSorted((a, b) => b.raft!.term - a.raft!.term)[0];
  const old = leaderOf(before);
  const leader = leaderOf(after);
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
