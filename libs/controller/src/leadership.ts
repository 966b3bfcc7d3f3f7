import { type Clock, assert, errorFrom, systemClock } from "@trireme/base";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import type { LeasePort } from "./election-lease.ts";
import { type Election, createElection } from "./election.ts";

/** Time after a term until `onStandby`. An overloaded server often regains its Lease, and should not list again. */
const STANDBY_AFTER_MS = 60_000;

export interface LeadershipOptions {
  /** Name of the election, e.g. `scheduler`. */
  readonly name: string;
  /** Identity of this candidate: the server name. */
  readonly identity: string;
  readonly leases: LeasePort;
  /**
   * Starts the caches, and resolves once they reflect every write made by previous leaders, all of which are older than
   * `revision`; see `waitForFreshCaches`.
   */
  readonly catchUp: (signal: AbortSignal, revision: number) => Promise<void>;
  /** Starts the leader-only work. */
  readonly onStartedLeading: () => void;
  /** Stops the leader-only work synchronously. */
  readonly onStoppedLeading: () => void;
  /** Stops the caches that only a leader needs. Called a minute after the Lease was lost, unless it was regained. */
  readonly onStandby: () => void;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly registry?: Registry;
}

/**
 * Runs a component only while this server is the leader. Starts it once the caches reflect every write made by previous
 * leaders, and stops it when the Lease is lost. If a write is rejected as `Fenced`, stops the component
 * and rejoins the election.
 */
export class Leadership {
  private readonly options: LeadershipOptions;
  private readonly clock: Clock;
  private readonly log: Logger;
  private leading = false;
  private lastFence: string | undefined;
  private stopped = false;
  private restarting: Promise<void> | undefined;
  private cancelStandby: (() => void) | undefined;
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
    this.cancelStandby?.();
  }

  /**
   * Returns the value of the `Trireme-Fence` header, or undefined before the first term. The token outlives its term:
   * without one, the writes of work that is still in flight would be accepted.
   */
  fence(): string | undefined {
    return this.lastFence;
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
      onAcquired: (fence, signal, revision) => void this.startLeading(fence, signal, revision),
      onLost: () => this.stopLeading(),
    });
  }

  private async startLeading(fence: string, signal: AbortSignal, revision: number): Promise<void> {
    const since = this.clock.monotonic();
    this.cancelStandby?.();
    signal.addEventListener("abort", () => {
      this.cancelStandby = this.clock.after(STANDBY_AFTER_MS, this.options.onStandby);
    });
    try {
      await this.options.catchUp(signal, revision);
    } catch (thrown) {
      if (!signal.aborted) {
        this.log.warn("caches too stale to lead, releasing lease", { err: errorFrom(thrown) });
        this.restartElection();
      }
      return;
    }
    if (signal.aborted) return;
    this.log.info("started leading", { catchUpMs: Math.round(this.clock.monotonic() - since) });
    this.lastFence = fence;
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
