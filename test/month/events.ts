/** The events of an ordinary month: how often each happens, and what it may cost a visitor. Pure. */
import type { Prng } from "@trireme/base";
import type { Kind } from "../e2e/blog-visitor.ts";

/** Each of up to four backends has five connections, and so as many transactions that a switchover can end. */
const ENDED_TRANSACTIONS = 20;
const RUSH_FAILED_SHARE = 0.03;

/** Returns how many of the sent requests of a kind may fail. */
type Allowance = (kind: Kind, sent: number) => number;

const none: Allowance = () => 0;
const switchover: Allowance = (kind) => (kind === "article" ? ENDED_TRANSACTIONS : 0);
const rush: Allowance = (_, sent) => Math.floor(sent * RUSH_FAILED_SHARE);
const outage: Allowance = (_, sent) => sent;

/** An event is drawn in proportion to its weight. */
export const EVENTS = {
  upgrade: { weight: 0, mayFail: none },
  "restart of the database": { weight: 1, mayFail: switchover },
  release: { weight: 8, mayFail: none },
  "bad release": { weight: 1, mayFail: none },
  rollback: { weight: 3, mayFail: none },
  rush: { weight: 3, mayFail: rush },
  backup: { weight: 4, mayFail: none },
  restore: { weight: 2, mayFail: outage },
  drain: { weight: 3, mayFail: switchover },
  reboot: { weight: 3, mayFail: switchover },
  "power cut": { weight: 1, mayFail: outage },
} as const satisfies Record<string, { readonly weight: number; readonly mayFail: Allowance }>;

export type Event = keyof typeof EVENTS;

export const ALL = Object.keys(EVENTS) as Event[];
const LOTS = ALL.flatMap((event) => Array.from({ length: EVENTS[event].weight }, () => event));

/**
 * Yields each event once, and then random ones without end. The first two are the upgrade, and the restart that the
 * manual requires after it.
 */
export function* drawEvents(prng: Prng): Generator<Event, never> {
  yield* ALL;
  for (;;) yield LOTS[prng.int(0, LOTS.length - 1)]!;
}
