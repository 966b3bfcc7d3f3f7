import {
  type Clock,
  RunningClock,
  STANDALONE_PERIOD_MS,
  assert,
  errorFrom,
  systemClock,
  untilNextPeriod,
} from "@trireme/base";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import {
  ELECTION_TIMING,
  ElectionObserver,
  type ElectionStep,
  type ElectionTiming,
  leaseExtensionMs,
} from "./election-core.ts";
import { ELECTION_NAMESPACE, type LeaseObject, type LeasePort, electionLeaseName } from "./election-lease.ts";
import { type ElectionMetrics, electionMetrics } from "./metrics.ts";

export interface ElectionOptions {
  /** Name of the election, e.g. `scheduler`. Its Lease is `trireme-scheduler` in kube-system. */
  readonly name: string;
  /** Identity of this candidate: the server name. */
  readonly identity: string;
  readonly leases: LeasePort;
  /**
   * Called when the Lease was acquired. `fence` is the value of the `Trireme-Fence` header for every write; `signal`
   * aborts when the Lease is lost or released, and all work of the leader must stop then. Writes of previous leaders
   * are older than `revision`.
   */
  readonly onAcquired: (fence: string, signal: AbortSignal, revision: number) => void;
  readonly onLost: () => void;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly registry?: Registry;
  readonly timing?: ElectionTiming;
}

/**
 * A candidate for leader election. At most one candidate has a valid fencing token at any time, although two may
 * consider themselves leader for a moment.
 */
export interface Election {
  start(): void;
  /** Leaves the election and releases the Lease, so that another candidate can acquire it immediately. */
  stop(): Promise<void>;
  readonly isLeader: boolean;
  /** Returns the fencing token, `<election>=<revision>`, or undefined if not leading. */
  fence(): string | undefined;
  /** Holder of the Lease when last read; empty if there was none. */
  readonly holder: string;
}

/** Minimum interval between error logs while calls keep failing. */
const LOG_EVERY_MS = 10_000;

/** Minimum delay between reads of the Lease. */
const MIN_DELAY_MS = 50;

/** Creates a leader election candidate. Call `start` to run it. */
export function createElection(options: ElectionOptions): Election {
  return new LeaseElection(options);
}

/** A leadership term. */
interface Term {
  lease: LeaseObject;
  readonly fence: string;
  readonly controller: AbortController;
  /** Monotonic time at which the last successful renewal was sent. */
  renewedAt: number;
  /** See {@link leaseExtensionMs}. */
  extensionMs: number;
  /** Monotonic time until which the only server skips renewals. The Lease is longer by as much. */
  restsUntil: number;
  cancelDeadline: () => void;
}

class LeaseElection implements Election {
  holder = "";
  private readonly options: ElectionOptions;
  /** Excludes stalls, so a leader may outlast its Lease. That is safe, because its writes are fenced. */
  private readonly clock: RunningClock;
  private readonly timers: Clock;
  private readonly log: Logger;
  private readonly metrics: ElectionMetrics;
  private readonly timing: ElectionTiming;
  private readonly observer: ElectionObserver;
  private term: Term | undefined;
  private running: Promise<void> | undefined;
  private stopped = false;
  private loggedAt = -Infinity;
  private watching: AbortController | undefined;
  private wake: (() => void) | undefined;

  constructor(options: ElectionOptions) {
    assert(options.identity !== "", "a candidate must have a name");
    this.options = options;
    this.timers = options.clock ?? systemClock;
    this.clock = new RunningClock(this.timers);
    this.log = (options.log ?? silentLogger).child({ election: options.name });
    this.metrics = electionMetrics(options.registry);
    this.timing = options.timing ?? ELECTION_TIMING;
    this.observer = new ElectionObserver(options.identity);
    this.metrics.leader.set(0, { election: options.name });
  }

  get isLeader(): boolean {
    return this.term !== undefined;
  }

  fence(): string | undefined {
    return this.term?.fence;
  }

  start(): void {
    if (this.running !== undefined || this.stopped) return;
    this.running = this.run();
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.watching?.abort();
    this.wake?.();
    await this.running;
  }

  private async run(): Promise<void> {
    this.clock.start();
    while (!this.stopped) {
      try {
        await (this.term === undefined ? this.tryAcquire() : this.renew(this.term));
      } catch (thrown) {
        const error = errorFrom(thrown);
        if (this.term !== undefined && error.code === "Fenced") this.endTerm("fenced");
        // Losing a race for the Lease is normal.
        if (error.code !== "Conflict" && error.code !== "AlreadyExists") this.logError(error);
      }
      if (!this.stopped) await this.pause(this.nextDelayMs());
    }
    this.clock.stop();
    await this.release();
  }

  private logError(error: Error): void {
    const now = this.clock.monotonic();
    if (now - this.loggedAt < LOG_EVERY_MS) return;
    this.loggedAt = now;
    this.log.warn("lease request failed", { leader: this.isLeader, err: error });
  }

  private nextDelayMs(): number {
    const { renewMs } = this.timing;
    if (this.term !== undefined && this.isResting(this.term)) return untilNextPeriod(this.timers, renewMs);
    const now = this.clock.monotonic();
    // A renewal is due at most one period after the last successful one was sent, so failures are retried promptly.
    const [dueMs, periodMs] =
      this.term === undefined
        ? [this.observer.expiresInMs(now), renewMs / 2]
        : [this.term.renewedAt + renewMs - now, renewMs];
    return Math.max(MIN_DELAY_MS, Math.min(dueMs, untilNextPeriod(this.timers, periodMs)));
  }

  /** Checked in each usual period, so the Lease has its usual duration again soon after a second server has joined. */
  private isResting({ restsUntil }: Term): boolean {
    return this.timers.monotonic() < restsUntil && this.options.leases.hasOneServer?.() === true;
  }

  private observe(lease: LeaseObject | undefined): ElectionStep {
    this.holder = lease?.spec.holderIdentity ?? "";
    const observed = lease && {
      holder: this.holder,
      renewal: lease.spec.renewTime ?? "",
      leaseDurationMs: this.durationMs(lease),
    };
    return this.observer.observe(observed, this.clock.monotonic());
  }

  /** Observes the renewals of another holder until the Lease is free or the watch ends. */
  private async watch(lease: LeaseObject): Promise<void> {
    const watching = new AbortController();
    this.watching = watching;
    try {
      await this.options.leases.watch?.(lease, watching.signal, (current) => {
        if (watching.signal.aborted || this.observe(current) === "wait") return;
        watching.abort();
        this.wake?.();
      });
    } catch (err) {
      this.log.debug("lease watch failed, polling", { err });
    } finally {
      watching.abort();
    }
  }

  /** Reads the Lease and acquires it if it is free. */
  private async tryAcquire(): Promise<void> {
    if (this.watching?.signal.aborted === false && this.observer.expiresInMs(this.clock.monotonic()) > 0) return;
    // Either the leader or the watch has failed. The read determines which.
    this.watching?.abort();
    const name = electionLeaseName(this.options.name);
    // A stale read is safe, because the update that acquires the Lease has a resourceVersion precondition.
    const current = await this.options.leases.get(name, { allowStale: true });
    const step = this.observe(current);
    if (this.stopped) return;
    if (current !== undefined && step === "wait") return void this.watch(current);
    // The Lease names us, but its fencing token is unknown: we restarted, or the response to an update was lost.
    // Release it first, because the apiserver issues a token only when the holder changes.
    const base =
      current !== undefined && this.holder === this.options.identity
        ? await this.options.leases.update(this.releasedLease(current))
        : current;
    const sentAt = this.clock.monotonic();
    const desired = this.acquiredLease(name, base);
    const lease = await (base === undefined
      ? this.options.leases.create(desired)
      : this.options.leases.update(desired));
    this.startTerm(lease, sentAt);
  }

  private startTerm(lease: LeaseObject, sentAt: number): void {
    const { name, identity, onAcquired } = this.options;
    const fence = `${name}=${lease.metadata.resourceVersion ?? ""}`;
    const term: Term = {
      lease,
      fence,
      controller: new AbortController(),
      renewedAt: sentAt,
      extensionMs: leaseExtensionMs(0, this.clock.monotonic() - sentAt),
      restsUntil: 0,
      cancelDeadline: () => {},
    };
    if (this.clock.monotonic() - sentAt >= this.timing.renewDeadlineMs) return;
    this.term = term;
    this.holder = identity;
    this.setDeadline(term);
    this.metrics.leader.set(1, { election: name });
    this.metrics.transitions.inc({ election: name, to: "leader" });
    this.log.info("acquired lease", { identity, fence });
    onAcquired(fence, term.controller.signal, Number(lease.metadata.resourceVersion));
  }

  private async renew(term: Term): Promise<void> {
    if (this.isResting(term)) return;
    const { leases } = this.options;
    const sentAt = this.clock.monotonic();
    const restMs = leases.hasOneServer?.() ? STANDALONE_PERIOD_MS : 0;
    const dueAt = this.timers.monotonic() + untilNextPeriod(this.timers, STANDALONE_PERIOD_MS);
    term.restsUntil = 0;
    const lease = await leases.update(this.renewedLease(term, restMs)).catch((thrown: unknown) => {
      if (errorFrom(thrown).code !== "Conflict") throw thrown;
      // An earlier renewal whose response was lost conflicts too.
      return leases.get(term.lease.metadata.name);
    });
    if (this.term !== term) return;
    const { spec } = term.lease;
    const isOurs =
      lease?.spec.holderIdentity === this.options.identity &&
      lease.spec.acquireTime === spec.acquireTime &&
      lease.spec.leaseTransitions === spec.leaseTransitions;
    if (!isOurs) {
      this.holder = lease?.spec.holderIdentity ?? "";
      return this.endTerm("acquired by another candidate");
    }
    term.lease = lease;
    if (lease.spec.renewTime === spec.renewTime) return;
    term.renewedAt = sentAt;
    // After a conflict, the Lease is that of an earlier renewal, which may be short.
    if (this.durationMs(lease) >= this.timing.leaseMs + STANDALONE_PERIOD_MS)
      term.restsUntil = dueAt - this.timing.renewMs / 2;
    term.extensionMs = leaseExtensionMs(term.extensionMs, this.clock.monotonic() - sentAt);
    this.setDeadline(term);
  }

  /** Stops leading at the renew deadline, even if a call hangs. Like other candidates, counts from the Lease's arrival. */
  private setDeadline(term: Term): void {
    term.cancelDeadline();
    const leftMs = this.timing.renewDeadlineMs + this.durationMs(term.lease) - this.timing.leaseMs;
    term.cancelDeadline = this.clock.after(leftMs, () => this.term === term && this.endTerm("renew deadline exceeded"));
  }

  private durationMs({ spec }: LeaseObject): number {
    return spec.leaseDurationSeconds === undefined ? this.timing.leaseMs : spec.leaseDurationSeconds * 1000;
  }

  private endTerm(reason: string): void {
    const term = this.term;
    if (term === undefined) return;
    this.term = undefined;
    term.cancelDeadline();
    const { name, identity, onLost } = this.options;
    this.metrics.leader.set(0, { election: name });
    this.metrics.transitions.inc({ election: name, to: "candidate" });
    this.log.warn("lost lease", { identity, reason });
    term.controller.abort(new Error(`lost the Lease of ${name}: ${reason}`));
    onLost();
  }

  private async release(): Promise<void> {
    const term = this.term;
    if (term === undefined) return;
    // Stop working before another candidate can acquire the Lease.
    this.endTerm("released");
    try {
      await this.options.leases.update(this.releasedLease(term.lease));
    } catch (err) {
      this.log.info("failed to release lease", { err });
    }
  }

  private now(): string {
    // Kubernetes' MicroTime has six decimals.
    return new Date(this.clock.now()).toISOString().replace("Z", "000Z");
  }

  private acquiredLease(name: string, base: LeaseObject | undefined): LeaseObject {
    const now = this.now();
    return {
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata: base?.metadata ?? { name, namespace: ELECTION_NAMESPACE },
      spec: {
        holderIdentity: this.options.identity,
        leaseDurationSeconds: Math.ceil(this.timing.leaseMs / 1000),
        acquireTime: now,
        renewTime: now,
        leaseTransitions: (base?.spec.leaseTransitions ?? 0) + 1,
      },
    };
  }

  private renewedLease({ lease, extensionMs }: Term, restMs: number): LeaseObject {
    const leaseDurationSeconds = Math.ceil((this.timing.leaseMs + extensionMs + restMs) / 1000);
    return { ...lease, spec: { ...lease.spec, leaseDurationSeconds, renewTime: this.now() } };
  }

  private releasedLease(lease: LeaseObject): LeaseObject {
    return { ...lease, spec: { ...lease.spec, holderIdentity: "", renewTime: this.now() } };
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.timers.after(ms, resolve);
      this.wake = () => {
        cancel();
        resolve();
      };
    });
  }
}
