import { TriremeError } from "@trireme/base";
import type { Flow, PriorityLevel } from "./flow.ts";
import { Shares } from "./shares.ts";
import { trackRequest } from "./time-slice.ts";

/**
 * The kinds of capacity that are limited. `receiving` counts requests whose body is still arriving, `bufferedBytes` the
 * request body bytes held until the response completes, and `longRunning` watches, logs and pod streams.
 */
export type Seat = "readOnly" | "mutating" | "longRunning" | "receiving" | "bufferedBytes";

interface Bounds {
  readonly seats: Readonly<Record<Seat, number>>;
  /** Maximum fraction of a priority level's seats that one user may hold. */
  readonly share: number;
}

const MIB = 1024 * 1024;

/**
 * Sized so that two servers can carry the whole cluster: 1,000 nodes with 24 watches each, the controllers, and
 * operators with hundreds of watches. A watch costs about 20 KiB, a parsed request body several times its size.
 */
export const LEVELS: Readonly<Record<PriorityLevel, Bounds>> = {
  system: {
    seats: { readOnly: 600, mutating: 300, longRunning: 4000, receiving: 600, bufferedBytes: 128 * MIB },
    share: 3 / 4,
  },
  controllers: {
    seats: { readOnly: 400, mutating: 400, longRunning: 4000, receiving: 400, bufferedBytes: 64 * MIB },
    share: 1 / 2,
  },
  nodes: {
    seats: { readOnly: 400, mutating: 400, longRunning: 12_000, receiving: 400, bufferedBytes: 64 * MIB },
    share: 1 / 4,
  },
  others: {
    seats: { readOnly: 400, mutating: 200, longRunning: 8000, receiving: 200, bufferedBytes: 64 * MIB },
    share: 1 / 4,
  },
};

/** Retry-After value for rejected requests, as in Kubernetes. */
const RETRY_AFTER_SECONDS = 1;

/**
 * Limits in-flight REST and gRPC requests, per priority level and per user. Requests beyond a limit are rejected with
 * 429 and `Retry-After`; there is no queue.
 */
export class InFlightLimits {
  private readonly shares = new Map<string, Shares>();
  private readonly onRejected: (level: PriorityLevel, seat: Seat) => void;

  constructor(onRejected: (level: PriorityLevel, seat: Seat) => void = () => {}) {
    this.onRejected = onRejected;
  }

  /** Returns the number of seats in use across all priority levels. */
  inFlight(seat: Seat): number {
    return Object.keys(LEVELS).reduce((sum, level) => sum + (this.shares.get(`${level} ${seat}`)?.used ?? 0), 0);
  }

  /**
   * Acquires seats and returns an idempotent release function. Throws TooManyRequests. `flow` must be that of the
   * authenticated user, not of an impersonated one.
   */
  admit(flow: Flow, seat: Seat, wanted = 1): () => void {
    const { level } = flow;
    const { seats, share } = LEVELS[level];
    const perUser = Math.floor(seats[seat] * share);
    const key = `${level} ${seat}`;
    if (!this.shares.has(key)) this.shares.set(key, new Shares({ total: seats[seat], perGroup: perUser }));
    // Cap an oversized request at the user's full share, so that it can still run on its own.
    const release = this.shares.get(key)!.tryAcquire(flow.key, Math.min(wanted, perUser));
    if (release === undefined) {
      this.onRejected(level, seat);
      throw tooManyRequests(flow, seat, perUser);
    }
    let untrack = seat === "readOnly" || seat === "mutating" ? trackRequest(flow) : undefined;
    return () => {
      untrack?.();
      untrack = undefined;
      release();
    };
  }
}

const DESCRIPTIONS: Readonly<Record<Seat, string>> = {
  readOnly: "reads in flight",
  mutating: "writes in flight",
  longRunning: "open watches, logs and streams",
  receiving: "requests with incomplete bodies",
  bufferedBytes: "bytes of requests in flight",
};

function tooManyRequests({ user }: Flow, seat: Seat, perUser: number): TriremeError {
  return new TriremeError(
    "TooManyRequests",
    `too many requests, please try again later: this server allows ${perUser} ${DESCRIPTIONS[seat]} for User "${user}", ` +
      "or fewer under load from other users",
    { details: { retryAfterSeconds: RETRY_AFTER_SECONDS } },
  );
}
