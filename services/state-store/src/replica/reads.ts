import type { Clock, TriremeError } from "@trireme/base";
import type { Raft, ReadState } from "@trireme/raft";
import { serverError } from "../errors.ts";

/**
 * A ReadIndex request without a response is retried with a new id after this time, because messages can be lost (etcd:
 * 500 ms).
 */
const RETRY_MS = 500;

const MAX_WAITING_READS = 20_000;

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: TriremeError) => void;
  readonly deadline: number;
  readonly noLeaderDeadline: number;
}

interface Round {
  readonly id: bigint;
  readonly startedAt: number;
  readonly waiters: Waiter[];
}

/**
 * Batches linearizable reads into ReadIndex rounds, one at a time. New reads wait for the next round, because a round
 * only covers writes committed before it started.
 */
export class Reads {
  private readonly raft: Pick<Raft, "readIndex">;
  private readonly clock: Clock;
  private waiting: Waiter[] = [];
  private round: Round | undefined;
  /** Confirmed rounds that are waiting for their read index to be applied. */
  private confirmedRounds: { index: number; waiters: Waiter[] }[] = [];

  constructor(raft: Pick<Raft, "readIndex">, clock: Clock) {
    this.raft = raft;
    this.clock = clock;
  }

  /** Resolves once the local state includes all writes committed before this call. */
  wait(timeoutMs: number, noLeaderMs: number): Promise<void> {
    if (this.waiting.length >= MAX_WAITING_READS) return Promise.reject(serverError("tooManyRequests"));
    const now = this.clock.monotonic();
    return new Promise((resolve, reject) => {
      this.waiting.push({ resolve, reject, deadline: now + timeoutMs, noLeaderDeadline: now + noLeaderMs });
    });
  }

  /** Starts a round if reads are waiting and none is in progress. Call it before `raft.ready()`. */
  startRound(): void {
    if (this.round !== undefined || this.waiting.length === 0) return;
    const result = this.raft.readIndex();
    if (result.kind === "refused") return;
    this.round = { id: result.id, startedAt: this.clock.monotonic(), waiters: this.waiting };
    this.waiting = [];
  }

  /** Handles the read states of a Ready. */
  confirmed(states: readonly ReadState[], dropped: readonly bigint[]): void {
    for (const state of states) {
      if (state.id !== this.round?.id) continue;
      this.confirmedRounds.push({ index: state.index, waiters: this.round.waiters });
      this.round = undefined;
    }
    for (const id of dropped) if (id === this.round?.id) this.restartRound();
  }

  /** Resolves the reads of confirmed rounds up to the applied `index`. */
  applied(index: number): void {
    while (this.confirmedRounds.length > 0 && this.confirmedRounds[0]!.index <= index) {
      for (const waiter of this.confirmedRounds.shift()!.waiters) waiter.resolve();
    }
  }

  /** Retries a ReadIndex round that timed out and fails expired reads. Called once per tick. */
  tick(hasLeader: boolean): void {
    const now = this.clock.monotonic();
    if (this.round !== undefined && now - this.round.startedAt > RETRY_MS) this.restartRound();
    this.waiting = rejectExpired(this.waiting, now, !hasLeader);
    // Confirmed reads need no leader but can still time out: a partitioned member may never reach the read index.
    for (const round of this.confirmedRounds) round.waiters = rejectExpired(round.waiters, now, false);
    this.confirmedRounds = this.confirmedRounds.filter(({ waiters }) => waiters.length > 0);
  }

  private restartRound(): void {
    // Requeue the lost round's reads first, to preserve arrival order.
    if (this.round !== undefined) this.waiting = [...this.round.waiters, ...this.waiting];
    this.round = undefined;
  }
}

/** Rejects the reads whose deadline has passed, and returns the others. */
function rejectExpired(waiters: readonly Waiter[], now: number, lacksLeader: boolean): Waiter[] {
  return waiters.filter((waiter) => {
    if (now > waiter.deadline) waiter.reject(serverError("readTimeout"));
    else if (lacksLeader && now > waiter.noLeaderDeadline) waiter.reject(serverError("noLeader"));
    else return true;
    return false;
  });
}
