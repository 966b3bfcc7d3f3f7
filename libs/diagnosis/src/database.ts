/** The members of a StatefulSet with standbys, judged as one database. */
import { type Node, type PersistentVolume, type Pod, type StatefulSet, isPodReady } from "@trireme/api";
import {
  generationOf,
  isMember,
  isPrimary,
  memberReportOf,
  replicatedClaimOf,
  standbyNodesOf,
} from "@trireme/contracts";
import { type Diagnosis, type Fix, problem } from "./diagnosis.ts";
import { type Facts, named, ownedBy } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";

export interface Shortfall {
  /** Whether the database accepts no write. A commit needs the primary and one standby. */
  readonly isDown: boolean;
  /** Continues a sentence about the database. It has no names or counts. */
  readonly message: string;
}

/** Returns undefined if all `wanted` members work. A standby is ready only while it streams. */
export function shortfallOf(working: readonly Pod[], wanted: number): Shortfall | undefined {
  if (!working.some(isPrimary)) return { isDown: true, message: "has no primary" };
  if (working.every(isPrimary)) return { isDown: true, message: "has no streaming standby" };
  return working.length < wanted ? { isDown: false, message: "lacks a standby" } : undefined;
}

/** Whether one of the nodes has a member that can take over from the volume's node. */
export function hasStandbyAmong(volume: PersistentVolume, nodes: readonly Node[]): boolean {
  const names = generationOf(volume)?.phase === "Running" ? standbyNodesOf(volume) : [];
  return nodes.some(({ metadata }) => names.includes(metadata.name));
}

const WITHOUT_STANDBYS: Fix = {
  description: "To accept commits on one node, set `standbys: 0` for the service in its compose file, and run",
  command: "tri up",
};

/** Rewords the diagnosis of a set's replicas, and adds a line for each member. */
export function diagnoseDatabase(facts: Facts, set: StatefulSet, replicas: Diagnosis): Diagnosis {
  const claim = replicatedClaimOf(set);
  const pods = ownedBy(facts.pods, set);
  // No member is created without it.
  if (facts.claims && !named(facts.claims, claim)) return problem(set, `lacks its volume ${claim}`);
  const working = pods.filter((pod) => isPodReady(pod) && pod.metadata.deletionTimestamp === undefined);
  const shortfall = shortfallOf(working, set.spec.replicas ?? 1);
  const details = pods
    .map((pod) => `${pod.metadata.name} on ${pod.spec.nodeName || "no node"}: ${stateOf(pod, working.includes(pod))}`)
    .toSorted();
  // The removal of the standbys waits for each member that has a node.
  const isAlone = shortfall?.isDown && working.some(isPrimary) && pods.filter(({ spec }) => spec.nodeName).length === 1;
  const fixes = isAlone ? [WITHOUT_STANDBYS] : [];
  if (shortfall !== undefined) return problem(set, shortfall.message, { causes: replicas.causes, details, fixes });
  const message = replicas.healthy ? `has a primary and ${working.length - 1} streaming standbys` : replicas.message;
  return { ...replicas, message, details };
}

/** By the state that Patroni reports. */
const MEMBER_PROBLEMS = new Map([
  ["creating replica", "copies the primary"],
  ["starting", "replays its WAL, and accepts no connections yet"],
  ["running", "does not stream from a primary"],
]);

/**
 * Explains a member whose container runs and is not ready. Its probe only repeats its state. Returns undefined for
 * other pods, and for a running primary, which fails the user's own healthcheck.
 */
export function diagnoseMember(pod: Pod, container: string): Diagnosis | undefined {
  const { state = "" } = memberReportOf(pod);
  if (!isMember(pod) || (isPrimary(pod) && state === "running")) return undefined;
  const { name } = pod.metadata;
  return problem(pod, MEMBER_PROBLEMS.get(state) ?? "has not started PostgreSQL", {
    fixes: [fixIn(pod, "A member repairs itself while there is a primary; follow it", sh`tri logs pod/${name} -f`)],
    log: { pod: name, container, previous: false },
  });
}

function stateOf(pod: Pod, isWorking: boolean): string {
  if (isWorking) return isPrimary(pod) ? "primary" : "standby";
  const { state } = memberReportOf(pod);
  const reported = state === undefined ? "" : `; its last report was "${state}"`;
  return `${isPrimary(pod) ? "has the lock, but is not ready" : "not ready"}${reported}`;
}
