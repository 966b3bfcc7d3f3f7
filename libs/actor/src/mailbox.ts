import { assert } from "@trireme/base";
import type { MailboxPolicy } from "./types.ts";

interface Slot<M> {
  message: M;
  readonly key: string | undefined;
  /** The incarnation whose effect sent the message; undefined for other senders. */
  readonly from: number | undefined;
}

/**
 * Maximum number of queued replies from the actor's own effects. Replies bypass the mailbox capacity, because the actor
 * would wait forever for a dropped reply. They are bounded by the effects in flight, so only a runaway effect reaches
 * this limit.
 */
const MAX_OWN_REPLIES = 100_000;

/** Number of consumed slots that triggers compaction of the array. */
const COMPACT_AT = 64;

/** Bounded queue of an actor's messages that can coalesce messages with the same key. */
export class Mailbox<M> {
  private readonly policy: MailboxPolicy<M>;
  private slots: (Slot<M> | undefined)[] = [];
  private head = 0;
  private readonly byKey = new Map<string, Slot<M>>();
  private ownReplies = 0;

  constructor(policy: MailboxPolicy<M>) {
    assert(Number.isInteger(policy.capacity) && policy.capacity > 0, "a mailbox's capacity must be a positive integer");
    this.policy = policy;
  }

  get depth(): number {
    return this.slots.length - this.head;
  }

  /** Returns false if the mailbox is full and the message was dropped. */
  push(message: M, from?: number): boolean {
    const key = this.policy.overflow === "coalesceByKey" ? this.policy.keyOf(message) : undefined;
    const queued = key === undefined ? undefined : this.byKey.get(key);
    if (queued !== undefined && queued.from === from) {
      queued.message = message;
      return true;
    }
    if (from === undefined) {
      if (this.depth - this.ownReplies >= this.policy.capacity) return false;
    } else {
      this.ownReplies += 1;
      assert(this.ownReplies < MAX_OWN_REPLIES, "too many pending replies from the actor's effects");
    }
    const slot: Slot<M> = { message, key, from };
    this.slots.push(slot);
    if (key !== undefined) this.byKey.set(key, slot);
    return true;
  }

  /** Dequeues the next message, along with the incarnation that sent it, if any. */
  shift(): { message: M; from: number | undefined } | undefined {
    const slot = this.slots[this.head];
    if (slot === undefined) return undefined;
    this.slots[this.head] = undefined;
    this.head += 1;
    if (this.head > COMPACT_AT && this.head * 2 > this.slots.length) {
      this.slots = this.slots.slice(this.head);
      this.head = 0;
    }
    if (slot.key !== undefined && this.byKey.get(slot.key) === slot) this.byKey.delete(slot.key);
    if (slot.from !== undefined) this.ownReplies -= 1;
    return slot;
  }

  /** Removes all messages and returns how many were removed. */
  clear(): number {
    const count = this.depth;
    this.slots = [];
    this.head = 0;
    this.ownReplies = 0;
    this.byKey.clear();
    return count;
  }
}
