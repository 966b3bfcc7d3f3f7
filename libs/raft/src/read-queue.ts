import { quorumIndex } from "./quorum.ts";
import type { Voters } from "./quorum.ts";
import type { NodeId } from "./types.ts";

/** A linearizable read that waits until a quorum confirms the leader. */
export interface PendingRead {
  readonly id: bigint;
  /** The member that received the read: the leader itself or a follower. */
  readonly from: NodeId;
  /** The read can be served once this index is applied. */
  readonly index: number;
}

interface QueuedRead extends PendingRead {
  readonly deadline: number;
  seq: number;
}

/**
 * The leader's pending reads (ReadIndex, thesis 6.4). Reads between two Readys share one heartbeat round. Rounds are
 * numbered by a counter that only grows: a response to round n confirms the reads that were queued before round n was
 * _sent_, and no later ones. A retried read gets a new round and a new index, because reusing them can return stale
 * data (B11).
 */
export class ReadQueue {
  private queue: QueuedRead[] = [];
  private readonly acks = new Map<NodeId, number>();
  private seq = 0;
  private unsent = false;

  get size(): number {
    return this.queue.length;
  }

  add(read: PendingRead, deadline: number): void {
    this.queue.push({ ...read, deadline, seq: Number.MAX_SAFE_INTEGER });
    this.unsent = true;
  }

  get needsRound(): boolean {
    return this.unsent;
  }

  /** Starts a heartbeat round for all newly queued reads. The caller sends heartbeats with `currentSeq`. */
  startRound(): void {
    this.seq += 1;
    this.unsent = false;
    for (const read of this.queue) if (read.seq > this.seq) read.seq = this.seq;
  }

  /** Sequence number of the latest heartbeat round, or 0 if no reads are pending. */
  get currentSeq(): number {
    return this.queue.length > 0 ? this.seq : 0;
  }

  acknowledge(from: NodeId, seq: number): void {
    if (seq > (this.acks.get(from) ?? 0)) this.acks.set(from, seq);
  }

  /** Removes and returns the reads that a quorum of `conf` has confirmed. */
  takeConfirmed(conf: Voters, self: NodeId): readonly PendingRead[] {
    if (this.queue.length === 0) return [];
    const confirmed = quorumIndex(conf, (id) => (id === self ? this.seq : (this.acks.get(id) ?? 0)));
    const count = this.queue.findIndex((read) => read.seq > confirmed);
    return this.queue.splice(0, count === -1 ? this.queue.length : count);
  }

  /** Removes and returns the reads whose deadline has passed. */
  takeExpired(tick: number): readonly PendingRead[] {
    const count = this.queue.findIndex((read) => read.deadline > tick);
    return this.queue.splice(0, count === -1 ? this.queue.length : count);
  }

  /** Removes and returns all reads. Called when this member loses leadership. */
  takeAll(): readonly PendingRead[] {
    this.acks.clear();
    this.seq = 0;
    this.unsent = false;
    return this.queue.splice(0);
  }
}
