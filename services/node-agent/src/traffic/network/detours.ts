import { isDeepStrictEqual } from "node:util";
import { type Node, internalIpv4 } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { type Reachability, type Watched, watchMachines } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";

/** Any link has a witness besides its two ends, also while two witnesses are down. */
const WITNESSES = 5;
/** A detour needs a third node. */
const MIN_NODES = 3;

/** Returns the nodes in an order that all of them share, so that both ends of a link choose the same detour. Pure. */
function watchedNodes(nodes: readonly Node[]): Watched {
  const machines = nodes.flatMap((node) => internalIpv4(node) ?? []).toSorted();
  return { machines, witnesses: machines.slice(0, WITNESSES) };
}

/** Finds the nodes to which this node's link is broken, and for each a third node that reaches both. */
export class Detours {
  /** The address of the third node, by the address of the node behind the broken link. */
  current: ReadonlyMap<string, string> = new Map();
  private readonly address: string;
  private readonly nodes: { list(): readonly Node[] };
  private readonly onChange: () => void;
  private readonly clock: Clock;
  private readonly log: Logger;
  private watched: Watched = { machines: [], witnesses: [] };
  private stopWatching: (() => void) | undefined;
  private stopped = false;

  constructor(address: string, nodes: { list(): readonly Node[] }, onChange: () => void, clock: Clock, log: Logger) {
    this.address = address;
    this.nodes = nodes;
    this.onChange = onChange;
    this.clock = clock;
    this.log = log;
  }

  /** Must be called at the start, and whenever a node has changed. */
  update(): void {
    const { address, clock, log } = this;
    this.watched = watchedNodes(this.nodes.list());
    if (this.stopped || this.watched.machines.length < MIN_NODES) return;
    const onRound = this.follow.bind(this);
    this.stopWatching ??= watchMachines({ address, watched: () => this.watched, onRound, clock, log });
  }

  stop(): void {
    this.stopped = true;
    this.stopWatching?.();
    this.stopWatching = undefined;
  }

  private follow(findings: ReadonlyMap<string, Reachability>): void {
    const next = new Map([...findings].flatMap(([to, one]) => (one.type === "linkBroken" ? [[to, one.via]] : [])));
    if (isDeepStrictEqual(next, this.current)) return;
    this.current = next;
    this.log.info("detours changed", { detours: Object.fromEntries(next) });
    this.onChange();
  }
}
