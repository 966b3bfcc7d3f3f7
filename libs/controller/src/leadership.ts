import { type Clock, assert, errorFrom, sleep, systemClock } from "@trireme/base";
import type { ApiClient, ApiObject, ResourceRef } from "@trireme/client";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import type { LeasePort } from "./election-lease.ts";
import { type Election, createElection } from "./election.ts";
import type { Informer } from "./informer-types.ts";

export interface LeadershipOptions {
  /** Name of the election, e.g. `scheduler`. */
  readonly name: string;
  /** Identity of this candidate: the server name. */
  readonly identity: string;
  readonly leases: LeasePort;
  /** Resolves once the caches reflect every write made by previous leaders; see {@link waitForFreshCaches}. */
  readonly catchUp: (signal: AbortSignal) => Promise<void>;
  /** Starts the leader-only work. */
  readonly onStartedLeading: () => void;
  /** Stops the leader-only work synchronously. */
  readonly onStoppedLeading: () => void;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly registry?: Registry;
}

/**
 * Runs a component only while this server is the leader. Starts it once the caches reflect every write made by previous
 * leaders, and stops it before another server can take over. If a write is rejected as `Fenced`, stops the component
 * and rejoins the election.
 */
export class Leadership {
  private readonly options: LeadershipOptions;
  private readonly clock: Clock;
  private readonly log: Logger;
  private leading = false;
  private stopped = false;
  private restarting: Promise<void> | undefined;
  private election: Election;

  constructor(options: LeadershipOptions) {
    this.options = options;
    this.clock = options.clock ?? systemClock;
    this.log = (options.log ?? silentLogger).child({ election: options.name });
    this.election = this.createCandidate();
  }

  start(): void {
    assert(!this.stopped, "leader election must not be restarted after stop");
    this.election.start();
  }

  /** Stops leading, releases the Lease and leaves the election. */
  async stop(): Promise<void> {
    this.stopped = true;
    this.stopLeading();
    await this.restarting;
    await this.election.stop();
  }

  /** Returns the value of the `Trireme-Fence` header, or undefined if not leading. */
  fence(): string | undefined {
    return this.election.fence();
  }

  /** Must be called when a write fails with `Fenced`: another server has become the leader. */
  fenced(): void {
    if (!this.leading) return;
    this.log.warn("write was fenced, another server is the leader");
    this.restartElection();
  }

  get isLeader(): boolean {
    return this.election.isLeader;
  }

  get holder(): string {
    return this.election.holder;
  }

  private createCandidate(): Election {
    const { name, identity, leases, log = silentLogger, registry } = this.options;
    return createElection({
      name,
      identity,
      leases,
      clock: this.clock,
      log,
      ...(registry === undefined ? {} : { registry }),
      onAcquired: (_fence, signal) => void this.startLeading(signal),
      onLost: () => this.stopLeading(),
    });
  }

  private async startLeading(signal: AbortSignal): Promise<void> {
    const since = this.clock.monotonic();
    try {
      await this.options.catchUp(signal);
    } catch (thrown) {
      if (!signal.aborted) {
        this.log.warn("caches too stale to lead, releasing lease", { err: errorFrom(thrown) });
        this.restartElection();
      }
      return;
    }
    if (signal.aborted) return;
    this.log.info("started leading", { catchUpMs: Math.round(this.clock.monotonic() - since) });
    this.leading = true;
    this.options.onStartedLeading();
  }

  private stopLeading(): void {
    if (!this.leading) return;
    this.leading = false;
    this.options.onStoppedLeading();
  }

  /** Releases the Lease and becomes a candidate again. */
  private restartElection(): void {
    if (this.stopped || this.restarting !== undefined) return;
    this.stopLeading();
    this.restarting = this.election
      .stop()
      .catch((thrown: unknown) => this.log.warn("failed to stop election", { err: errorFrom(thrown) }))
      .then(() => {
        this.restarting = undefined;
        if (this.stopped) return;
        this.election = this.createCandidate();
        this.election.start();
      });
  }
}

/** A resource and the informer that caches it. */
export interface CachedResource {
  readonly resource: ResourceRef;
  readonly informer: Informer<ApiObject>;
}

// Poll interval; the first check usually succeeds.
const POLL_MS = 10;
// If the caches take longer than this to catch up, another server should lead.
const CATCH_UP_TIMEOUT_MS = 10_000;

/**
 * Waits until every informer holds the state that a linearizable list returns now. Earlier leaders are fenced, so they
 * cannot write later. The caches may still hold deleted objects, which is harmless for level-triggered code, whereas a
 * missing object would be created twice.
 */
export async function waitForFreshCaches(
  client: ApiClient,
  sources: readonly CachedResource[],
  signal: AbortSignal,
  clock: Clock = systemClock,
): Promise<void> {
  const deadline = clock.monotonic() + CATCH_UP_TIMEOUT_MS;
  await Promise.all(
    sources.map(async ({ resource, informer }) => {
      const { items } = await client.resource<ApiObject>(resource).list({ signal });
      const revision = items.reduce((newest, item) => Math.max(newest, Number(item.metadata.resourceVersion ?? 0)), 0);
      const isCached = ({ metadata }: ApiObject): boolean => {
        const cached = informer.get(metadata.namespace ?? "", metadata.name ?? "");
        return Number(cached?.metadata.resourceVersion ?? 0) >= Number(metadata.resourceVersion ?? 0);
      };
      while (informer.revision < revision && !items.every(isCached)) {
        signal.throwIfAborted();
        if (clock.monotonic() > deadline) throw new Error(`${resource.resource}: cache is too stale`);
        await sleep(POLL_MS, signal);
      }
    }),
  );
}
