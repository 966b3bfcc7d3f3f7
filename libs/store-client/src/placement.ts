/** A client is busy once it sends this many writes within {@link BUSY_WINDOW_MS}. */
const BUSY_WRITES = 100;
const BUSY_WINDOW_MS = 2000;

/** A client stays busy for this long, so that a series of bursts does not move its connection each time. */
const BUSY_HOLD_MS = 30_000;

/** Interval between checks of the member, since the leader can change and a member can recover. */
const RECHECK_MS = 10_000;

/** The member that a client prefers: the leader, or that of its first endpoint. */
export type Preference = "leader" | "first";

/**
 * Selects the member for a client's connection. A follower forwards each write and waits for its commit index, so a busy
 * client prefers the leader. Others prefer their first endpoint, whose connection survives the loss of the leader.
 */
export class Placement {
  private windowStart = -Infinity;
  private writes = 0;
  private busyUntil = -Infinity;
  private checked: { readonly preference: Preference; readonly at: number };

  constructor(nowMs: number) {
    this.checked = { preference: "first", at: nowMs };
  }

  /** Records a completed request at the monotonic time `nowMs`. Returns the preference if a check is due. */
  record(isWrite: boolean, nowMs: number): Preference | undefined {
    if (nowMs - this.windowStart > BUSY_WINDOW_MS) {
      this.windowStart = nowMs;
      this.writes = 0;
    }
    if (isWrite && ++this.writes >= BUSY_WRITES) this.busyUntil = nowMs + BUSY_HOLD_MS;
    const preference = nowMs < this.busyUntil ? "leader" : "first";
    if (preference === this.checked.preference && nowMs - this.checked.at < RECHECK_MS) return undefined;
    this.checked = { preference, at: nowMs };
    return preference;
  }
}
