import { NODE_LEASE_MS } from "@trireme/api";

const HEARTBEAT_MS = 1_000;
/** Grace period for nodes that send heartbeats over the bus: five heartbeats. */
export const HEARTBEAT_GRACE_MS = 5_000;
/** Fraction of unreachable nodes at which evictions stop, since the fault is probably elsewhere. */
export const MASS_LOSS_SHARE = 0.55;

// A Lease or status update this long after the last heartbeat means that the node is alive but has lost the bus.
const BUS_SILENCE_MS = 2_500;

/** Minimum fraction of the nodes that is connected to one NATS server, with up to seven servers. */
const BUS_SERVER_SHARE = 1 / 7;
/** Below this many silent nodes, the normal grace period applies: so few clients reconnect in time. */
const BUS_SERVER_MIN_NODES = 10;

interface NodeEntry {
  /** Time of the last heartbeat since the bus connected. While undefined, missed heartbeats are not counted. */
  beatMs: number | undefined;
  /** Time of the last heartbeat, which no new grace period changes. */
  heardMs?: number;
  /** Time of the last Lease or status update, or of the start of the grace period. */
  apiMs: number;
  renewTime: string | undefined;
  statusTime: string | undefined;
  isRestarting: boolean;
}

/**
 * Tracks the time of each node's last heartbeat, Lease renewal or status update by the local monotonic clock.
 * Timestamps of other machines are compared only for equality, since clocks differ.
 */
export class NodeHealth {
  private readonly nodes = new Map<string, NodeEntry>();

  /** Adds a node. Its grace period starts now. */
  add(node: string, now: number): void {
    this.entry(node, now);
  }

  /** Records a heartbeat received over the bus. */
  heartbeat(node: string, now: number): void {
    const entry = this.nodes.get(node);
    if (entry === undefined) return;
    entry.beatMs = now;
    entry.heardMs = now;
  }

  /** Returns the time of the node's last heartbeat, or -Infinity if this process has received none. */
  heardAt(node: string): number {
    return this.nodes.get(node)?.heardMs ?? -Infinity;
  }

  /** Records a Lease renewal if `renewTime` has changed. */
  lease(node: string, renewTime: string | undefined, now: number): void {
    const entry = this.nodes.get(node);
    if (entry === undefined || renewTime === undefined || entry.renewTime === renewTime) return;
    entry.renewTime = renewTime;
    entry.apiMs = now;
  }

  /** Records a node status update if the agent's timestamp has changed. */
  status(node: string, statusTime: string | undefined, now: number): void {
    const entry = this.entry(node, now);
    if (statusTime === undefined || entry.statusTime === statusTime) return;
    entry.statusTime = statusTime;
    entry.apiMs = now;
  }

  /** Records whether a planned restart of the agent is in progress. Missing heartbeats do not count during it. */
  restarting(node: string, isRestarting: boolean, now: number): void {
    const entry = this.entry(node, now);
    if (entry.isRestarting === isRestarting) return;
    entry.isRestarting = isRestarting;
    entry.apiMs = now;
  }

  forget(node: string): void {
    this.nodes.delete(node);
  }

  /** Handles a bus disconnect. Each node falls back to the Lease grace period until its next heartbeat arrives. */
  busDisconnected(): void {
    for (const entry of this.nodes.values()) {
      entry.apiMs = Math.max(entry.apiMs, entry.beatMs ?? 0);
      entry.beatMs = undefined;
    }
  }

  /** Restarts all grace periods. Called when this server becomes the leader. */
  restartGracePeriods(now: number): void {
    for (const entry of this.nodes.values()) {
      if (entry.beatMs !== undefined) entry.beatMs = now;
      entry.apiMs = now;
    }
  }

  /** Returns the milliseconds until the node is considered unreachable. Zero or negative if it already is. */
  msUntilLost(node: string, now: number, isBusFaulty?: boolean): number {
    const entry = this.nodes.get(node);
    if (entry === undefined) return NODE_LEASE_MS;
    const { beatMs, apiMs } = entry;
    const last = Math.max(apiMs, beatMs ?? 0);
    // A node that still reaches the API after its last heartbeat has only lost the bus.
    const byBus = beatMs !== undefined && apiMs <= beatMs + BUS_SILENCE_MS && !entry.isRestarting;
    const leftMs = last + HEARTBEAT_GRACE_MS - now;
    // This runs for every heartbeat, so only a silent node may cause a visit of all nodes.
    return byBus && (leftMs > 0 || !(isBusFaulty ?? this.isBusFaulty(now))) ? leftMs : last + NODE_LEASE_MS - now;
  }

  /**
   * Returns the nodes that are unreachable, or would be if the bus were not suspected. When this server is cut off, the
   * first node is lost before that suspicion arises, and the others must count towards a mass loss.
   */
  silentNodes(now: number): ReadonlySet<string> {
    // The only node sends few heartbeats, so it always has the grace period of its Lease.
    const usesLeases = this.nodes.size === 1;
    return new Set([...this.nodes.keys()].filter((node) => this.msUntilLost(node, now, usesLeases) <= 0));
  }

  /**
   * Whether most nodes, or as many as one NATS server has, stopped sending heartbeats at once. This suggests a fault in
   * the bus or this server, so node health is then based only on Leases and status updates.
   */
  private isBusFaulty(now: number): boolean {
    const heartbeats = [...this.nodes.values()].flatMap(({ beatMs }) => (beatMs === undefined ? [] : [beatMs]));
    const silent = heartbeats.filter((beatMs) => now - beatMs >= HEARTBEAT_GRACE_MS);
    if (silent.length > 0 && silent.length / heartbeats.length >= MASS_LOSS_SHARE) return true;
    // The last heartbeats were up to a second apart, so count the nodes before their grace period ends.
    const recent = heartbeats.filter((beatMs) => now - beatMs >= BUS_SILENCE_MS && now - beatMs < NODE_LEASE_MS);
    return recent.length >= Math.max(BUS_SERVER_MIN_NODES, BUS_SERVER_SHARE * heartbeats.length);
  }

  private entry(node: string, now: number): NodeEntry {
    let entry = this.nodes.get(node);
    if (entry === undefined) {
      // The only node sends few heartbeats until it has observed the second one.
      const [first] = this.nodes.values();
      if (this.nodes.size === 1 && now - (first?.beatMs ?? now) > HEARTBEAT_MS) this.busDisconnected();
      entry = { beatMs: undefined, apiMs: now, renewTime: undefined, statusTime: undefined, isRestarting: false };
      this.nodes.set(node, entry);
    }
    return entry;
  }
}
