/** A fault to inject into a machine or its nats-server. */
export type Action = "kill" | "pause" | "restart" | "disconnect" | "kill-nats" | "pause-nats";

/** The affected machine. `follower` and `other-follower` are distinct machines, as are `node` and `other-node`. */
export type Target = "leader" | "follower" | "other-follower" | "node" | "other-node";

export interface Failure {
  readonly action: Action;
  readonly target: Target;
}

/** Simultaneous failures of one or more machines. */
export interface Fault {
  readonly name: string;
  readonly failures: readonly Failure[];
  /** Duration in seconds. Restarts and killed processes recover by themselves. */
  readonly seconds: number;
}

/** Fault duration in seconds: long enough for a leader election, too short for a node to become NotReady. */
const SHORT = 3;
/** Fault duration in seconds that lets pods be replaced: 5 s until NotReady, 5 s until eviction, plus startup. */
const UNTIL_REPLACED = 13;

const fail = (action: Action, ...targets: Target[]): Failure[] => targets.map((target) => ({ action, target }));

/** The faults injected in each round. */
export const FAULTS: readonly Fault[] = [
  { name: "kill the leader", failures: fail("kill", "leader"), seconds: SHORT },
  { name: "pause the leader", failures: fail("pause", "leader"), seconds: SHORT },
  { name: "restart a follower", failures: fail("restart", "follower"), seconds: 0 },
  { name: "disconnect the leader", failures: fail("disconnect", "leader"), seconds: SHORT },
  { name: "kill a node", failures: fail("kill", "node"), seconds: SHORT },
  { name: "pause a node", failures: fail("pause", "other-node"), seconds: SHORT },
  { name: "restart a node", failures: fail("restart", "node"), seconds: 0 },
  { name: "disconnect a node", failures: fail("disconnect", "other-node"), seconds: UNTIL_REPLACED },
  {
    name: "kill NATS everywhere",
    failures: fail("kill-nats", "leader", "follower", "other-follower"),
    seconds: 0,
  },
  { name: "pause NATS on two servers", failures: fail("pause-nats", "leader", "follower"), seconds: SHORT },
  { name: "kill two servers: no majority", failures: fail("kill", "leader", "follower"), seconds: SHORT },
  {
    name: "pause the leader and disconnect a node",
    failures: [...fail("pause", "leader"), ...fail("disconnect", "node")],
    seconds: SHORT,
  },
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
