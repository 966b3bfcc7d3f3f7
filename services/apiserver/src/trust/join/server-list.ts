import {
  ENDPOINTSLICES,
  type Endpoint,
  type EndpointSlice,
  LEASES,
  type Lease,
  type Resource,
  formatMicroTime,
} from "@trireme/api";
import { type Clock, STANDALONE_PERIOD_MS, errorFrom, ignoring, untilNextPeriod } from "@trireme/base";
import { probePort } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import { deepEqual } from "../../registry/equality.ts";
import type { ConsistentReads } from "../../storage/consistent-reads.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import {
  type HostRecord,
  cachedHosts,
  countServers,
  freshHosts,
  subscribeHosts,
} from "../../auth/node/host-records.ts";
import { JOIN_CALLER } from "./record-host.ts";

/** Interval between Lease renewals. */
const RENEW_MS = 4_000;
/** A server whose Lease is unchanged for this long is probed, so an idle cluster sends no probes. */
const OVERDUE_MS = RENEW_MS + 500;
/** Enough for two SYNs. */
const PROBE_MS = 1500;
/** A reachable server is marked not ready if its Lease is unchanged for this long: over three missed renewals. */
const NOT_READY_AFTER_MS = 13_000;

const NAMESPACE = "kube-system";
/** Name prefix and labels for apiserver identity Leases, as in Kubernetes. */
const LEASE_PREFIX = "apiserver-";
const LEASE_PATH = `${NAMESPACE}/${LEASE_PREFIX}`;
const LEASE_LABELS = { "apiserver.kubernetes.io/identity": "kube-apiserver" };
const SLICE = { resource: ENDPOINTSLICES as Resource, namespace: "default", name: "kubernetes" };

export interface ServerListParts {
  readonly pipeline: RequestPipeline;
  readonly cache: WatchCache;
  readonly reads: ConsistentReads;
  readonly clock: Clock;
  readonly log: Logger;
  readonly name: string;
  readonly restPort: number;
  /** Called when this server has been removed from the cluster. */
  readonly onRemoved: () => void;
}

/** The last observed version of a server's Lease. */
interface Renewal {
  readonly version: string;
  readonly atMs: number;
  /** False for the version that was found at the start, whose age is unknown. */
  readonly isNew: boolean;
  /** Whether the server's port has refused or ignored a connection since. */
  isUnreachable: boolean;
}

/**
 * Returns whether a server is ready, or undefined if its endpoint must stay as it is. Only a renewal makes it ready, so
 * servers whose probes disagree do not overwrite each other. Pure.
 */
export function readinessOf(
  { atMs, isNew, isUnreachable }: Omit<Renewal, "version">,
  now: number,
): boolean | undefined {
  if (isUnreachable || now - atMs >= NOT_READY_AFTER_MS) return false;
  return isNew && now - atMs < OVERDUE_MS ? true : undefined;
}

/**
 * Maintains the `default/kubernetes` EndpointSlice, which nodes, components and pods use to discover the servers. Each
 * server has one endpoint, which is ready until its Lease is overdue and its port is unreachable, or until the Lease
 * expires. Runs on every server.
 */
export class ServerList {
  private readonly parts: ServerListParts;
  /** By the name of the server. Uses the local clock to be immune to clock skew. */
  private readonly seen = new Map<string, Renewal>();
  private cancel: (() => void) | undefined;
  private stopped = false;

  constructor(parts: ServerListParts) {
    this.parts = parts;
  }

  start(): void {
    const { cache } = this.parts;
    let known = countServers(cache);
    // List a new server immediately. Otherwise machines that have it in their configuration would drop it again.
    subscribeHosts(cache, () => {
      const before = known;
      known = countServers(cache);
      if (known <= before || this.stopped) return;
      // The Lease of the only server is too old for the usual periods.
      void (before === 1 ? this.turn() : this.tryReconcile());
    });
    const onEvent = ({ path }: { readonly path: string }): void => {
      if (path.startsWith(LEASE_PATH)) this.observe(path.slice(LEASE_PATH.length));
    };
    cache.subscribe(LEASES, { onEvent, onReset: () => undefined });
    void this.turn();
  }

  /** Deletes this server's Lease, so that its endpoint is marked not ready without waiting for the Lease to expire. */
  async stop(): Promise<void> {
    this.stopped = true;
    this.cancel?.();
    const target = { resource: LEASES as Resource, namespace: NAMESPACE, name: LEASE_PREFIX + this.parts.name };
    try {
      await this.parts.pipeline.delete(JOIN_CALLER, target, {});
    } catch (thrown) {
      this.parts.log.debug("failed to delete own lease", { err: thrown });
    }
  }

  private async turn(): Promise<void> {
    let periodMs = RENEW_MS;
    try {
      await this.renew();
      await this.reconcile();
      if (countServers(this.parts.cache) === 1) periodMs = STANDALONE_PERIOD_MS;
    } catch (thrown) {
      this.parts.log.debug("failed to reconcile server list", { err: thrown });
    }
    const { clock } = this.parts;
    this.cancel?.();
    if (!this.stopped) this.cancel = clock.after(untilNextPeriod(clock, periodMs), () => void this.turn());
  }

  private async renew(): Promise<void> {
    const { cache, clock, name, pipeline } = this.parts;
    const restMs = countServers(cache) === 1 ? STANDALONE_PERIOD_MS : 0;
    const target = { resource: LEASES as Resource, namespace: NAMESPACE };
    const lease = LEASE_PREFIX + name;
    const spec = {
      holderIdentity: name,
      leaseDurationSeconds: Math.ceil((NOT_READY_AFTER_MS + restMs) / 1000),
      renewTime: formatMicroTime(clock.now()),
    };
    const renewal = pipeline.patch(JOIN_CALLER, { ...target, name: lease }, { type: "merge", body: { spec } });
    if (await ignoring("NotFound", renewal)) return;
    const metadata = { name: lease, namespace: NAMESPACE, labels: LEASE_LABELS };
    await pipeline.create(JOIN_CALLER, target, { metadata, spec } as Lease, {});
  }

  private tryReconcile(): Promise<void> {
    return this.reconcile().catch((err: unknown) => this.parts.log.debug("failed to reconcile server list", { err }));
  }

  private async reconcile(): Promise<void> {
    const { cache, log, name, pipeline, reads, restPort } = this.parts;
    const servers = (await freshHosts(cache, reads)).filter((host) => host.role === "server");
    // There is no list to maintain if no server has a host record, as in tests.
    if (servers.length === 0) return;
    if (!servers.some((server) => server.name === name)) {
      log.warn("this server was removed from the cluster; stop it", { server: name });
      this.stopped = true;
      this.parts.onRemoved();
      return;
    }
    const { object } = await pipeline.get(JOIN_CALLER, SLICE, "0");
    const slice = object as EndpointSlice;
    const endpoints = endpointsOf(servers, (server) => this.isReady(server, slice));
    if (deepEqual(slice.endpoints ?? [], endpoints) && slice.ports?.[0]?.port === restPort) return;
    const ports = [{ name: "https", port: restPort, protocol: "TCP" as const }];
    await pipeline.update(JOIN_CALLER, SLICE, { ...slice, endpoints, ports }, {});
  }

  private isReady(name: string, { endpoints }: EndpointSlice): boolean {
    const renewal = this.observe(name);
    if (renewal === undefined) return name === this.parts.name;
    const wasReady = endpoints?.find(({ hostname }) => hostname === name)?.conditions?.ready === true;
    return readinessOf(renewal, this.parts.clock.monotonic()) ?? wasReady;
  }

  /** Returns the last renewal of a server's Lease, and schedules a probe for the time at which the next is overdue. */
  private observe(name: string): Renewal | undefined {
    const { cache, clock, name: own } = this.parts;
    const version = cache.of(LEASES as Resource).get(LEASE_PATH + name)?.object.metadata.resourceVersion;
    if (version === undefined) return void this.seen.delete(name);
    const before = this.seen.get(name);
    if (before?.version === version) return before;
    const isNew = before !== undefined || name === own;
    const renewal = { version, atMs: clock.monotonic(), isNew, isUnreachable: false };
    this.seen.set(name, renewal);
    if (name !== own) clock.after(OVERDUE_MS, () => void this.probe(name, renewal));
    return renewal;
  }

  private async probe(name: string, renewal: Renewal): Promise<void> {
    const { cache, restPort } = this.parts;
    if (this.stopped || this.seen.get(name) !== renewal) return;
    const host = cachedHosts(cache).find((one) => one.name === name);
    const state = host && (await probePort(host.address, restPort, PROBE_MS));
    renewal.isUnreachable = state === "silent" || state === "refused";
    if (renewal.isUnreachable && !this.stopped) await this.tryReconcile();
  }
}

/**
 * Subscribes to the EndpointSlice that lists the servers. Reports its current state rather than the event's, because a
 * newly started cache replays old events.
 */
export function subscribeServers(
  cache: WatchCache,
  reads: ConsistentReads,
  onChange: (slice: EndpointSlice) => void,
  log: Logger,
): void {
  const path = `${SLICE.namespace}/${SLICE.name}`;
  const report = async (): Promise<void> => {
    const isFresh = await reads.fresh();
    const found = cache.of(ENDPOINTSLICES).get(path);
    if (isFresh && found !== undefined) onChange(found.object as EndpointSlice);
  };
  const onReset = (): void => {
    // The next change triggers another attempt.
    report().catch((thrown: unknown) => log.debug("failed to read server list", { err: errorFrom(thrown) }));
  };
  cache.subscribe(ENDPOINTSLICES, { onEvent: (event) => event.path === path && onReset(), onReset });
}

/** Returns endpoints sorted by name. */
export function endpointsOf(servers: readonly HostRecord[], isAlive: (name: string) => boolean): Endpoint[] {
  return servers
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, address }) => {
      const ready = isAlive(name);
      return { addresses: [address], conditions: { ready }, hostname: name };
    });
}
