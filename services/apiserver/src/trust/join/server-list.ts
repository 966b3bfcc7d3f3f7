import {
  ENDPOINTSLICES,
  type Endpoint,
  type EndpointSlice,
  LEASES,
  type Lease,
  type Resource,
  formatMicroTime,
} from "@trireme/api";
import { type Clock, errorFrom, ignoring, untilNextPeriod } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import { deepEqual } from "../../registry/equality.ts";
import type { ConsistentReads } from "../../storage/consistent-reads.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import { type HostRecord, cachedHosts, freshHosts, subscribeHosts } from "../../auth/node/host-records.ts";
import { JOIN_CALLER } from "./record-host.ts";

/** Interval between Lease renewals. */
const RENEW_MS = 4_000;
/** A server is marked not ready if its Lease is unchanged for this long: three missed renewals plus some slack. */
const NOT_READY_AFTER_MS = 13_000;

const NAMESPACE = "kube-system";
/** Name prefix and labels for apiserver identity Leases, as in Kubernetes. */
const LEASE_PREFIX = "apiserver-";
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

/**
 * Maintains the `default/kubernetes` EndpointSlice, which nodes, components and pods use to discover the servers. Each
 * server has one endpoint, which is ready as long as the server renews its Lease. Runs on every server.
 */
export class ServerList {
  private readonly parts: ServerListParts;
  /** When each Lease was last observed to change. Uses the local clock to be immune to clock skew. */
  private readonly seen = new Map<string, { readonly version: string; readonly atMs: number }>();
  private cancel: (() => void) | undefined;
  private stopped = false;

  constructor(parts: ServerListParts) {
    this.parts = parts;
  }

  start(): void {
    const { cache, log } = this.parts;
    const count = (): number => cachedHosts(cache).filter(({ role }) => role === "server").length;
    let known = count();
    // List a new server immediately. Otherwise machines that have it in their configuration would drop it again.
    subscribeHosts(cache, () => {
      const before = known;
      known = count();
      if (known <= before || this.stopped) return;
      this.reconcile().catch((err: unknown) => log.debug("failed to reconcile server list", { err }));
    });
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
    try {
      await this.renew();
      await this.reconcile();
    } catch (thrown) {
      this.parts.log.debug("failed to reconcile server list", { err: thrown });
    }
    const { clock } = this.parts;
    if (!this.stopped) this.cancel = clock.after(untilNextPeriod(clock, RENEW_MS), () => void this.turn());
  }

  private async renew(): Promise<void> {
    const { clock, name, pipeline } = this.parts;
    const target = { resource: LEASES as Resource, namespace: NAMESPACE };
    const lease = LEASE_PREFIX + name;
    const spec = {
      holderIdentity: name,
      leaseDurationSeconds: Math.ceil(NOT_READY_AFTER_MS / 1000),
      renewTime: formatMicroTime(clock.now()),
    };
    const renewal = pipeline.patch(JOIN_CALLER, { ...target, name: lease }, { type: "merge", body: { spec } });
    if (await ignoring("NotFound", renewal)) return;
    const metadata = { name: lease, namespace: NAMESPACE, labels: LEASE_LABELS };
    await pipeline.create(JOIN_CALLER, target, { metadata, spec } as Lease, {});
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
    const endpoints = endpointsOf(servers, (name) => this.isAlive(name));
    if (deepEqual(slice.endpoints ?? [], endpoints) && slice.ports?.[0]?.port === restPort) return;
    const ports = [{ name: "https", port: restPort, protocol: "TCP" as const }];
    await pipeline.update(JOIN_CALLER, SLICE, { ...slice, endpoints, ports }, {});
  }

  private isAlive(name: string): boolean {
    const { cache, clock } = this.parts;
    const lease = cache.of(LEASES as Resource).get(`${NAMESPACE}/${LEASE_PREFIX}${name}`)?.object;
    if (lease === undefined) return name === this.parts.name;
    const version = lease.metadata.resourceVersion ?? "";
    const before = this.seen.get(name);
    if (before?.version !== version) {
      this.seen.set(name, { version, atMs: clock.monotonic() });
      return true;
    }
    return clock.monotonic() - before.atMs < NOT_READY_AFTER_MS;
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
