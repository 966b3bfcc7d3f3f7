import { randomBytes } from "node:crypto";
import type { Clock, TriremeError } from "@trireme/base";
import type { Outcome } from "@trireme/mvcc";
import type { Entry, NodeId } from "@trireme/raft";
import { type RequestId, counterOf, payloadOf } from "../apply/command.ts";
import { serverError } from "../errors.ts";

/** Maximum number of pending proposals. Further requests fail with etcd's "too many requests". */
const MAX_PENDING_PROPOSALS = 10_000;

/** Capacity reserved for internal requests such as lease revocations, so that clients cannot starve them. */
const URGENT_EXTRA = 1000;

/** How long to wait for proposals sent to the old leader after a leader change. After that they are presumed lost. */
const OLD_LEADER_GRACE_MS = 1000;

interface Pending {
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: TriremeError) => void;
  readonly deadline: number;
  /** Shortened deadline, set when the leader changes or the connection to it is lost. */
  lostAt: number;
  /** Whether Raft accepted the proposal. From then on its outcome may be unknown. */
  proposed: boolean;
  /** Position in this leader's log. An entry of another term at this index means that the proposal was dropped. */
  position: { readonly index: number; readonly term: number } | undefined;
  forwarded: Forwarded | undefined;
}

/** A proposal that was sent to the leader. */
interface Forwarded {
  readonly to: NodeId;
  /** The ID that Raft assigned to this forwarding attempt. */
  readonly id: bigint;
  /** Called if the leader rejects the proposal without appending it. */
  readonly onRefused: (overloaded: boolean) => void;
}

/** Pending proposals of this member. Each is resolved when its entry is applied here. */
export class Proposals {
  /** Random per-process ID, used to recognize this process's proposals in the log. */
  readonly instance = randomBytes(8);
  private readonly clock: Clock;
  private readonly onFailed: () => void;
  private readonly pending = new Map<number, Pending>();
  private readonly byIndex = new Map<number, number>();
  private readonly byForwardId = new Map<bigint, number>();
  private counter = 0;

  /** `onFailed` is called for each proposal that fails. */
  constructor(clock: Clock, onFailed: () => void = () => undefined) {
    this.clock = clock;
    this.onFailed = onFailed;
  }

  get size(): number {
    return this.pending.size;
  }

  hasCapacity(urgent = false): boolean {
    return this.pending.size < MAX_PENDING_PROPOSALS + (urgent ? URGENT_EXTRA : 0);
  }

  /** Registers a proposal. The caller must check {@link hasCapacity} first. */
  begin(timeoutMs: number): { id: RequestId; outcome: Promise<Outcome> } {
    const counter = ++this.counter;
    const outcome = new Promise<Outcome>((resolve, reject) => {
      this.pending.set(counter, {
        resolve,
        reject,
        deadline: this.clock.monotonic() + timeoutMs,
        lostAt: Infinity,
        proposed: false,
        position: undefined,
        forwarded: undefined,
      });
    });
    return { id: { instance: this.instance, counter }, outcome };
  }

  /** Records that the proposal is in this leader's log. */
  proposed(counter: number, position: { readonly index: number; readonly term: number }): void {
    const pending = this.pending.get(counter);
    if (pending === undefined) return;
    pending.proposed = true;
    pending.position = position;
    this.byIndex.set(position.index, counter);
  }

  /** Records that the proposal was sent to the leader. */
  forwarded(counter: number, forwarded: Forwarded): void {
    const pending = this.pending.get(counter);
    if (pending === undefined) return;
    pending.proposed = true;
    pending.forwarded = forwarded;
    this.byForwardId.set(forwarded.id, counter);
  }

  /**
   * Handles the leader's rejection of a forwarded proposal. Retrying is safe: each attempt is sent once with a unique
   * ID, so the proposal cannot be in any log.
   */
  refused(forwardId: bigint, overloaded: boolean): void {
    const pending = this.pending.get(this.byForwardId.get(forwardId) ?? 0);
    this.byForwardId.delete(forwardId);
    const forwarded = pending?.forwarded;
    if (pending === undefined || forwarded === undefined) return;
    pending.proposed = false;
    pending.lostAt = Infinity;
    pending.forwarded = undefined;
    forwarded.onRefused(overloaded);
  }

  isPending(counter: number): boolean {
    return this.pending.has(counter);
  }

  /** Fails a proposal that is certain not to be applied. */
  reject(counter: number, error: TriremeError): void {
    const pending = this.take(counter);
    if (pending === undefined) return;
    this.onFailed();
    pending.reject(error);
  }

  /** Resolves the proposal of an applied entry. Fails any proposal that the entry overwrote at the same index. */
  applied(entry: Entry, outcome: Outcome): void {
    const expected = this.byIndex.get(entry.index);
    if (expected !== undefined && this.pending.get(expected)?.position?.term !== entry.term) {
      this.reject(expected, serverError("leaderChanged"));
    }
    const payload = payloadOf(entry);
    if (payload === undefined) return;
    const counter = counterOf(payload, this.instance);
    if (counter !== undefined) this.take(counter)?.resolve(outcome);
  }

  /**
   * Times out every proposal that Raft accepted. Called when their outcome cannot be determined: a snapshot skipped
   * over their entries, or there has been no leader for a long time.
   */
  failProposed(): void {
    for (const [counter, pending] of this.pending) {
      if (pending.proposed) this.reject(counter, serverError("timeout"));
    }
  }

  /** Shortens the deadline of earlier proposals after a leader change. */
  leaderChanged(): void {
    this.expectSoon(() => true);
  }

  /** Shortens the deadline of proposals sent to `leader`, whose connection broke. */
  connectionLost(leader: NodeId): void {
    this.expectSoon(({ forwarded }) => forwarded?.to === leader);
  }

  private expectSoon(affects: (pending: Pending) => boolean): void {
    const lostAt = this.clock.monotonic() + OLD_LEADER_GRACE_MS;
    for (const pending of this.pending.values()) {
      if (pending.proposed && affects(pending)) pending.lostAt = Math.min(pending.lostAt, lostAt);
    }
  }

  /**
   * Fails proposals that were forwarded to a former leader that is now unreachable. Called once the first entry of
   * `leader`'s term is applied: all entries of earlier terms precede it, so the proposals were not committed. Their
   * outcome is still unknown, because the old leader may be re-elected and then receive the message. A reachable former
   * leader rejects the proposal itself, unless the entry was truncated from its log.
   */
  termStarted(leader: NodeId, canReach: (id: NodeId) => boolean): void {
    for (const [counter, { forwarded }] of this.pending) {
      if (forwarded === undefined || forwarded.to === leader || canReach(forwarded.to)) continue;
      this.reject(counter, serverError("leaderLost"));
    }
  }

  /** Fails proposals whose deadline has passed. */
  expire(): void {
    const now = this.clock.monotonic();
    for (const [counter, pending] of this.pending) {
      if (pending.lostAt <= now) this.reject(counter, serverError("leaderLost"));
      else if (pending.deadline <= now) this.reject(counter, serverError(pending.proposed ? "timeout" : "noLeader"));
    }
  }

  private take(counter: number): Pending | undefined {
    const pending = this.pending.get(counter);
    if (pending === undefined) return undefined;
    this.pending.delete(counter);
    if (pending.forwarded !== undefined) this.byForwardId.delete(pending.forwarded.id);
    if (pending.position !== undefined && this.byIndex.get(pending.position.index) === counter) {
      this.byIndex.delete(pending.position.index);
    }
    return pending;
  }
}
