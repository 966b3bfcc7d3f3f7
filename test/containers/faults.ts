/** What Docker does to a machine. */
export type Action = "kill" | "restart" | "disconnect";

/** The affected machine. `node` and `other-node` are distinct machines. */
export type Target = "leader" | "follower" | "node" | "other-node";

export interface Failure {
  readonly action: Action;
  readonly target: Target;
}

/** Simultaneous failures of one or more machines. */
export interface Fault {
  readonly name: string;
  readonly failures: readonly Failure[];
  /** Duration in seconds. A restart ends by itself. */
  readonly seconds: number;
}

/** Fault duration in seconds: long enough for a leader election, too short for a node to become NotReady. */
const SHORT = 3;
/** Fault duration in seconds that lets pods be replaced: 5 s until NotReady, 5 s until eviction, plus startup. */
const UNTIL_REPLACED = 13;

const fail = (action: Action, ...targets: Target[]): Failure[] => targets.map((target) => ({ action, target }));

/** The faults that differ in a container, or test fencing. test/chaos has the others. */
export const FAULTS: readonly Fault[] = [
  { name: "kill the leader", failures: fail("kill", "leader"), seconds: SHORT },
  { name: "restart a follower", failures: fail("restart", "follower"), seconds: 0 },
  { name: "kill a node", failures: fail("kill", "node"), seconds: SHORT },
  { name: "restart a node", failures: fail("restart", "node"), seconds: 0 },
  { name: "disconnect a node", failures: fail("disconnect", "other-node"), seconds: UNTIL_REPLACED },
  { name: "kill two servers: no majority", failures: fail("kill", "leader", "follower"), seconds: SHORT },
];

/** Whether a fault affects only servers, in which case no request may fail and no container may change. */
export function affectsNoNode({ failures }: Fault): boolean {
  return failures.every(({ target }) => target !== "node" && target !== "other-node");
}

/** Returns the nodes that become NotReady during a fault. */
export function nodesNotReady({ failures, seconds }: Fault): readonly Target[] {
  if (seconds < UNTIL_REPLACED) return [];
  return failures.flatMap(({ target }) => (target === "node" || target === "other-node" ? [target] : []));
}
