import type { ProgressState, ProgressStatus } from "./types.ts";

/** Per-follower limits on in-flight appends. */
export interface InflightBounds {
  readonly messages: number;
  readonly bytes: number;
}

/**
 * Replication progress of one member, as seen by the leader (etcd: tracker.Progress). `probe`: one append at a time
 * until the logs match. `replicate`: optimistic pipelining within the window. `snapshot`: no appends until the snapshot
 * succeeded or failed.
 *
 * Invariant: match < next, and entries up to match are durable on the member.
 */
export class Progress {
  match = 0;
  next: number;
  state: ProgressState = "probe";
  pendingSnapshot = 0;
  /** Whether a message arrived since the last CheckQuorum. */
  recentActive = false;
  /** Whether appends are paused until the next response. */
  paused = false;
  /** The highest commit index sent. */
  sentCommit = 0;
  /** The highest index that a forwarded proposal or read of this member waits for. */
  awaitedCommit = 0;
  private readonly bounds: InflightBounds;
  private inflight: { readonly last: number; readonly bytes: number }[] = [];
  private inflightBytes = 0;

  constructor(next: number, bounds: InflightBounds) {
    this.next = Math.max(next, 1);
    this.bounds = bounds;
  }

  get windowFull(): boolean {
    return this.inflight.length >= this.bounds.messages || this.inflightBytes >= this.bounds.bytes;
  }

  get isPaused(): boolean {
    return this.state === "snapshot" || this.paused;
  }

  becomeProbe(): void {
    // Resume after the snapshot if it was delivered, otherwise after the last matching entry.
    const from = this.state === "snapshot" ? Math.max(this.match, this.pendingSnapshot) : this.match;
    this.resetState("probe");
    this.next = from + 1;
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  becomeReplicate(): void {
    this.resetState("replicate");
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.resetState("snapshot");
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  private resetState(state: ProgressState): void {
    this.state = state;
    this.paused = false;
    this.pendingSnapshot = 0;
    this.inflight = [];
    this.inflightBytes = 0;
  }

  /** Records a sent append with `count` entries. Pauses replication if the in-flight window is full. */
  sentAppend(count: number, bytes: number, commit: number): void {
    this.sentCommit = commit;
    if (this.state === "replicate") {
      if (count > 0) {
        this.next += count;
        this.inflight.push({ last: this.next - 1, bytes });
        this.inflightBytes += bytes;
      }
      this.paused = this.windowFull;
    } else if (this.state === "probe" && count > 0) {
      this.paused = true;
    }
  }

  /** Records that entries up to `index` are durable on the member. Returns false for an outdated response. */
  maybeUpdate(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.paused = false;
    return true;
  }

  /** Removes appends up to `index` from the window. */
  free(index: number): void {
    let count = 0;
    while (count < this.inflight.length && this.inflight[count]!.last <= index) {
      this.inflightBytes -= this.inflight[count]!.bytes;
      count += 1;
    }
    if (count > 0) this.inflight.splice(0, count);
    this.paused = this.windowFull;
  }

  /** Handles a rejected append at index `rejected`. Returns false for an outdated response. */
  maybeDecrement(rejected: number, hint: number): boolean {
    if (this.state === "replicate") {
      // Acknowledged entries cannot be rejected: the response was reordered.
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
      this.sentCommit = Math.min(this.sentCommit, this.next - 1);
      return true;
    }
    if (this.next - 1 !== rejected) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    this.paused = false;
    return true;
  }

  status(learner: boolean): ProgressStatus {
    return {
      match: this.match,
      next: this.next,
      state: this.state,
      learner,
      recentActive: this.recentActive,
      paused: this.isPaused,
      pendingSnapshot: this.pendingSnapshot,
      inflight: this.inflight.length,
    };
  }
}
