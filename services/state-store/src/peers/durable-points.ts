import type { Message } from "@trireme/raft";

/** A term, and a log index in that term. The point of a member never decreases unless its disk loses data. */
export interface DurablePoint {
  readonly term: number;
  readonly index: number;
}

export function isBefore(a: DurablePoint, b: DurablePoint): boolean {
  return a.term < b.term || (a.term === b.term && a.index < b.index);
}

/** The messages that Raft sends only once their term is durable. */
const AFTER_SYNC: ReadonlySet<Message["type"]> = new Set(["appResp", "vote", "voteResp", "app", "heartbeat"]);

/** Records for each peer the state that its messages prove to be on its disk. Outlasts terms, but not the process. */
export class DurablePoints {
  private readonly points = new Map<bigint, DurablePoint>();

  of(peer: bigint): DurablePoint {
    return this.points.get(peer) ?? { term: 0, index: 0 };
  }

  received(message: Message): void {
    if (!AFTER_SYNC.has(message.type)) return;
    // A leader sends entries before it has synced them, so only acknowledgements prove an index.
    const point = { term: message.term, index: message.type === "appResp" && !message.reject ? message.index : 0 };
    if (isBefore(this.of(message.from), point)) this.points.set(message.from, point);
  }

  delete(peer: bigint): void {
    this.points.delete(peer);
  }
}
