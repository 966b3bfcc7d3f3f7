import type { StreamMessage } from "./messages.ts";

/** Position of a consumer in a stream. */
export interface StreamPosition {
  readonly epoch: string;
  /** Sequence number of the last event consumed. */
  readonly seq: number;
}

/**
 * Relation of a message to a consumer's position. `next`: the next event. `current`: a bookmark that confirms the
 * position. `old`: duplicate, late, or sent by a former relay. `gap`: messages were lost. `epoch`: another relay has
 * taken over.
 */
export type StreamVerdict = "next" | "current" | "old" | "gap" | "epoch";

/** Matches epochs that end in a monotonic `<term>` or `<term>-<count>`. Other epochs cannot be ordered. */
const ORDERED_EPOCH = /(?:^|-)(\d+)(?:-(\d+))?$/;

function isOlderEpoch(candidate: string, than: string): boolean {
  const a = ORDERED_EPOCH.exec(candidate);
  const b = ORDERED_EPOCH.exec(than);
  if (a === null || b === null) return false;
  const byTerm = Number(a[1]) - Number(b[1]);
  return byTerm < 0 || (byTerm === 0 && Number(a[2] ?? 0) < Number(b[2] ?? 0));
}

/** Compares a message with a consumer's position. */
export function compareStreamMessage(position: StreamPosition, message: StreamMessage): StreamVerdict {
  if (message.epoch !== position.epoch) return isOlderEpoch(message.epoch, position.epoch) ? "old" : "epoch";
  if (message.kind === "bookmark") {
    if (message.seq === position.seq) return "current";
    return message.seq < position.seq ? "old" : "gap";
  }
  if (message.seq <= position.seq) return "old";
  return message.seq === position.seq + 1 ? "next" : "gap";
}
