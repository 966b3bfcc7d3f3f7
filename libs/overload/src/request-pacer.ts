import { nextBacklogTurn } from "./backlog-turn.ts";
import type { Flow } from "./flow.ts";

/**
 * Maximum steps per user in one event loop iteration. A step either starts a request or writes one response slice. 16
 * slices total 1 MiB, which takes a few milliseconds to encrypt.
 */
const STEPS_PER_TURN = 16;

/**
 * Maximum number of requests per user that may be waiting to start; a single HTTP/2 connection cannot exceed it. The
 * limit is needed because parsing and authentication are not paced, and take seconds for a burst of 10,000 requests.
 */
const MAX_STARTING = 250;
const MAX_STARTING_ANONYMOUS = 32;

type NextTurn = (run: () => void) => void;

/**
 * Shares the event loop fairly among users. Hundreds of requests in one packet, or thousands of watches with pending
 * events, would otherwise block it for seconds. Under overload, tenants get fewer turns than administrators and
 * components.
 */
export class RequestPacer {
  private readonly system = new Turns(setImmediate);
  private readonly tenants: Turns;
  private readonly starting = new Map<string, number>();

  constructor(nextTenantTurn: NextTurn = nextBacklogTurn) {
    this.tenants = new Turns(nextTenantTurn);
  }

  /**
   * Like {@link turn}, for the first step of a request. Calls `shed` if the user has too many requests waiting to
   * start; `shed` must stop further requests on that connection. Administrators are exempt.
   */
  start(flow: Flow, shed: () => void): Promise<void> | undefined {
    const turn = this.turn(flow);
    if (turn === undefined || flow.level === "system") return turn;
    if (this.countStarting(flow.key, 1) > (flow.isAnonymous ? MAX_STARTING_ANONYMOUS : MAX_STARTING)) shed();
    return turn.then(() => void this.countStarting(flow.key, -1));
  }

  /** Resolves when the user's request may take its next step. Returns undefined if there is no need to wait. */
  turn(flow: Flow): Promise<void> | undefined {
    return (flow.level === "others" ? this.tenants : this.system).take(flow.key);
  }

  private countStarting(flow: string, change: number): number {
    const count = (this.starting.get(flow) ?? 0) + change;
    if (count === 0) this.starting.delete(flow);
    else this.starting.set(flow, count);
    return count;
  }
}

/** Gives each flow the same number of steps per turn. Further steps wait for later turns in FIFO order. */
class Turns {
  private readonly taken = new Map<string, number>();
  private readonly waiting = new Map<string, (() => void)[]>();
  private readonly nextTurn: NextTurn;

  constructor(nextTurn: NextTurn) {
    this.nextTurn = nextTurn;
  }

  take(flow: string): Promise<void> | undefined {
    const taken = this.taken.get(flow) ?? 0;
    if (this.taken.size === 0) this.nextTurn(() => this.begin());
    if (taken < STEPS_PER_TURN) {
      this.taken.set(flow, taken + 1);
      return undefined;
    }
    return new Promise((resolve) => {
      const queue = this.waiting.get(flow);
      if (queue === undefined) this.waiting.set(flow, [resolve]);
      else queue.push(resolve);
    });
  }

  private begin(): void {
    this.taken.clear();
    for (const [flow, queue] of this.waiting) {
      const due = queue.splice(0, STEPS_PER_TURN);
      if (queue.length === 0) this.waiting.delete(flow);
      this.taken.set(flow, due.length);
      for (const resolve of due) resolve();
    }
    if (this.taken.size > 0) this.nextTurn(() => this.begin());
  }
}
