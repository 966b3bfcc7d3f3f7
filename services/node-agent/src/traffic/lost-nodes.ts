import { type Node, internalIpv4, isNodeReady, parseIpv4Cidr } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { isNodeDead } from "@trireme/contracts";
import { type Cri, PodSandboxState } from "@trireme/cri";
import { isKernelSilent } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import type { NodeCache } from "../cluster/informers.ts";
import {
  type Front,
  MAX_CONNECTIONS,
  type Peer,
  resetEarlierConnections,
  sweepConnections,
} from "./network/half-open.ts";

/** Enough for three SYNs. */
const SILENCE_MS = 4000;
/** The pause between the probes of a node that is not ready doubles within these bounds. */
const PAUSE_MS = { min: 1000, max: 30_000 };
/** The sweep for a returning node is repeated once, since it may not have its routes and rules yet. */
const REPEAT_MS = 10_000;

export interface LostNodesOptions {
  readonly node: string;
  readonly nodes: Pick<NodeCache, "get" | "list" | "onChange" | "synced">;
  readonly cri: Pick<Cri, "listPodSandbox">;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Whether a node is ready again or has rebooted, so that its connections may have lost one end. Pure. */
export function hasReturned(old: Node, next: Node): boolean {
  const before = old.status?.nodeInfo?.bootID;
  const now = next.status?.nodeInfo?.bootID;
  return (!isNodeReady(old) && isNodeReady(next)) || Boolean(before && now && before !== now);
}

/**
 * Whether a node is not ready, and its kernel has been silent since it was last ready. If it responds again it may have
 * rebooted, and given the addresses of its pods to those of another project. Pure.
 */
export function isDead(node: Node | undefined, isSilent: boolean, wasDead: boolean): boolean {
  return node !== undefined && !isNodeReady(node) && (isSilent || wasDead);
}

/**
 * Resets the connections with the pods of a node that is not ready and whose kernel does not respond. Either sign alone
 * would end working connections: a busy node misses heartbeats, and a short partition drops probes. A node that its
 * peers have declared dead has both signs. Any other is probed from here, since two machines reach no verdict.
 */
export class LostNodes {
  private readonly options: LostNodesOptions;
  /** The names of the nodes that are being probed. */
  private readonly probed = new Set<string>();
  private readonly deadNames = new Set<string>();
  private listener: (() => void) | undefined;
  /** The peers of the next sweep, by name. */
  private readonly pending = new Map<string, Peer>();
  /** The Services of the next sweep, by port. */
  private readonly fronts = new Map<string, Front>();
  private isSweeping = false;
  private stopped = false;

  constructor(options: LostNodesOptions) {
    this.options = options;
  }

  /** Must be called before the first pod starts. */
  async start(): Promise<void> {
    const { cri, node, nodes } = this.options;
    void nodes.synced.then(() => {
      nodes.onChange(({ object, old, type }) => this.onNode(object, old, type === "deleted"));
      for (const one of nodes.list()) this.onNode(one, undefined, false);
    });
    const running = await cri.listPodSandbox({ state: { state: PodSandboxState.SANDBOX_READY } });
    await nodes.synced;
    const podCidr = parseIpv4Cidr(nodes.get("", node)?.spec?.podCIDR);
    if (running.length === 0 && podCidr !== undefined) await resetEarlierConnections(podCidr);
  }

  stop(): void {
    this.stopped = true;
  }

  /** The names of the nodes for which {@link isDead} holds. */
  get dead(): string[] {
    return [...this.deadNames];
  }

  /** Sets the function that is called when {@link dead} changes. */
  onChange(listener: () => void): void {
    this.listener = listener;
  }

  /** Resets the connections to former primaries. A frozen machine still acknowledges their packets. */
  resetFormerPrimaries(fronts: ReadonlyMap<string, Front>): void {
    for (const [key, front] of fronts) this.fronts.set(key, front);
    if (!this.isSweeping) void this.sweep();
  }

  private onNode(node: Node, old: Node | undefined, isDeleted: boolean): void {
    const { clock, node: own, nodes } = this.options;
    const { name } = node.metadata;
    const hasVerdict = name !== own && isNodeDead(node);
    this.updateDead(name, isDeleted ? undefined : node, hasVerdict);
    if (hasVerdict && !(old && isNodeDead(old))) this.request([node], true);
    if (name !== own && (isDeleted || !isNodeReady(node)) && !this.probed.has(name)) void this.probe(node);
    if (old === undefined || !hasReturned(old, node)) return;
    // While this node was lost, the others have reset their ends.
    const peers = name === own ? nodes.list().filter(({ metadata }) => metadata.name !== own) : [node];
    for (const delayMs of [0, REPEAT_MS]) clock.after(delayMs, () => this.request(peers, false));
  }

  /** Probes a node until it is ready or deleted, and requests a sweep whenever it becomes silent. */
  private async probe(node: Node, pauseMs = PAUSE_MS.min, wasSilent = false): Promise<void> {
    const { clock, nodes } = this.options;
    const { name } = node.metadata;
    const address = internalIpv4(node);
    if (address === undefined || this.stopped) return;
    this.probed.add(name);
    const isSilent = (await isKernelSilent(address, SILENCE_MS)) === true;
    const current = nodes.get("", name);
    this.updateDead(name, current, isSilent);
    if (isSilent && !wasSilent && !(current && isNodeReady(current))) this.request([node], true);
    clock.after(pauseMs, () => {
      this.probed.delete(name);
      const next = nodes.get("", name);
      if (next && !isNodeReady(next)) void this.probe(next, Math.min(2 * pauseMs, PAUSE_MS.max), isSilent);
    });
  }

  private updateDead(name: string, node: Node | undefined, isSilent: boolean): void {
    const wasDead = this.deadNames.has(name);
    if (isDead(node, isSilent, wasDead) === wasDead) return;
    if (wasDead) this.deadNames.delete(name);
    else this.deadNames.add(name);
    this.listener?.();
  }

  private request(nodes: readonly Node[], isLost: boolean): void {
    for (const node of nodes) {
      const { name } = node.metadata;
      const address = internalIpv4(node);
      const podCidr = parseIpv4Cidr(node.spec?.podCIDR);
      if (address && podCidr && (isLost || !this.pending.has(name)))
        this.pending.set(name, { address, podCidr, isLost });
    }
    if (!this.isSweeping) void this.sweep();
  }

  private async sweep(): Promise<void> {
    const { log, warn } = this.options;
    this.isSweeping = true;
    while (this.pending.size + this.fronts.size > 0 && !this.stopped) {
      const nodes = [...this.pending.keys()];
      const peers = [...this.pending.values()];
      const fronts = [...this.fronts.values()];
      this.pending.clear();
      this.fronts.clear();
      try {
        const connections = await sweepConnections(peers, fronts);
        const isLost = fronts.length > 0 || peers.some((peer) => peer.isLost);
        if (connections > 0) log.info("swept half-open connections", { nodes, connections, isLost });
        if (connections === MAX_CONNECTIONS) log.warn("too many half-open connections, skipping some", { nodes });
      } catch (err) {
        log.error("failed to reset connections", { nodes, err });
        warn("ConnectionsNotReset", "Connections to the pods of a lost node may hang; see the agent's log");
      }
    }
    this.isSweeping = false;
  }
}
