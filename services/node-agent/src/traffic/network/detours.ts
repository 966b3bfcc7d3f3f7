import { isDeepStrictEqual } from "node:util";
import { type Node, internalIpv4 } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Server } from "@trireme/controller";
import { MachineWatch, type Reachability, type Watched } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";

/** Any link has a witness besides its two ends, also while two witnesses are down. */
const WITNESSES = 5;

/**
 * Returns the nodes in an order that all of them share, so that both ends of a link choose the same detour. The third
 * node can read and forge the packets. So if they are encrypted, `trusted` has the servers, and only those qualify. Pure.
 */
export function watchedNodes(nodes: readonly Node[], trusted: readonly Server[] | undefined): Watched {
  const addressesOf = (some: readonly Node[]): string[] => some.flatMap((node) => internalIpv4(node) ?? []).toSorted();
  const qualifies = (node: Node): boolean =>
    trusted?.some(({ address, name }) => name === node.metadata.name && address === internalIpv4(node)) ?? true;
  return { machines: addressesOf(nodes), witnesses: addressesOf(nodes.filter(qualifies)).slice(0, WITNESSES) };
}

export interface DetoursOptions {
  /** The address of this node. */
  readonly address: string;
  readonly nodes: { list(): readonly Node[] };
  readonly servers: () => readonly Server[];
  readonly isEncrypted: () => boolean;
  /** Called after {@link Detours.current} has changed. */
  readonly onChange: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Finds the nodes to which this node's link is broken, and for each a third node that reaches both. */
export class Detours {
  /** The address of the third node, by the address of the node behind the broken link. */
  current: ReadonlyMap<string, string> = new Map();
  private readonly options: DetoursOptions;
  private readonly watch: MachineWatch;

  constructor(options: DetoursOptions) {
    const { address, clock, log } = options;
    this.options = options;
    this.watch = new MachineWatch({ address, onRound: (findings) => this.follow(findings), clock, log });
  }

  /** Must be called at the start, and whenever a node or a setting has changed. */
  update(): void {
    const { isEncrypted, nodes, servers } = this.options;
    this.watch.update(watchedNodes(nodes.list(), isEncrypted() ? servers() : undefined));
  }

  stop(): void {
    this.watch.stop();
  }

  private follow(findings: ReadonlyMap<string, Reachability>): void {
    const next = new Map([...findings].flatMap(([to, one]) => (one.type === "linkBroken" ? [[to, one.via]] : [])));
    if (isDeepStrictEqual(next, this.current)) return;
    this.current = next;
    this.options.log.info("detours changed", { detours: Object.fromEntries(next) });
    this.options.onChange();
  }
}
