/** Compares what the visitor got during an event with what Trireme has promised for it. Pure. */
import type { Kind, Tallies, Write } from "../e2e/blog-visitor.ts";
import { EVENTS, type Event } from "./events.ts";

/** The writes that Trireme has announced as lost: those of these kinds that were acknowledged from `since` on. */
export interface Announcement {
  readonly kinds: readonly Write["kind"][];
  /** Milliseconds since the epoch. */
  readonly since: number;
}

export interface Outcome {
  readonly event: Event;
  readonly tallies: Tallies;
  readonly lost: readonly Write[];
  readonly announced: Announcement | undefined;
}

/** Returns a sentence for each promise that an event has broken. */
export function brokenPromises({ announced, event, lost, tallies }: Outcome): string[] {
  const failures = (Object.keys(tallies) as Kind[]).flatMap((kind) => {
    const { errors, failed, sent } = tallies[kind];
    if (sent === 0) return `no ${kind} was sent`;
    const allowed = EVENTS[event].mayFail(kind, sent);
    return failed > allowed ? `${failed} of ${sent} ${kind}s failed, ${allowed} may; the last: ${errors.at(-1)}` : [];
  });
  return [...failures, ...unannouncedLosses(lost, announced)];
}

/** Returns a sentence about the lost writes that the announcement does not cover, if there are any. */
export function unannouncedLosses(lost: readonly Write[], announced?: Announcement): string[] {
  const isAnnounced = ({ at, kind }: Write): boolean =>
    announced !== undefined && announced.kinds.includes(kind) && at >= announced.since;
  const [first, ...others] = lost.filter((write) => !isAnnounced(write));
  if (first === undefined) return [];
  const time = new Date(first.at).toISOString();
  return [`${1 + others.length} writes were lost without notice; the first is the ${first.kind} of ${time}`];
}
