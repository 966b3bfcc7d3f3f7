import { must } from "./violation.ts";

/** Checks a watcher's responses against the history of its key range (W1 to W6). Throws a Violation on a mismatch. */
export class WatchChecker {
  private readonly name: string;
  /** Returns the events that the watch should receive for a revision. */
  private readonly eventsAt: (revision: number) => readonly string[];
  private last: number;

  /** `revision` is the start revision of the first watch, minus one. */
  constructor(name: string, revision: number, eventsAt: (revision: number) => readonly string[]) {
    this.name = name;
    this.last = revision;
    this.eventsAt = eventsAt;
  }

  /** The revision up to which all events have been received. A resumed watch starts at the next one. */
  get revision(): number {
    return this.last;
  }

  private expected(revision: number): string {
    const events: string[] = [];
    for (let at = this.last + 1; at <= revision; at++) events.push(...this.eventsAt(at));
    return events.join(" ");
  }

  /** Checks a response whose last event is at `revision`: ordered, no gaps or duplicates, and no split revision. */
  received(events: readonly string[], revision: number): void {
    const text = events.join(" ");
    const expected = this.expected(revision);
    must(
      text === expected,
      `W1-W4: ${this.name} received "${text}" after revision ${this.last}, expected "${expected}"`,
    );
    this.last = revision;
  }

  /** Checks a progress notification: no event up to `revision` is missing. */
  progress(revision: number): void {
    must(revision >= this.last, `W6: ${this.name} received progress ${revision} after revision ${this.last}`);
    const missing = this.expected(revision);
    must(missing === "", `W6: ${this.name} received progress ${revision} before "${missing}"`);
    this.last = revision;
  }

  /** Checks that a watch cancelled as compacted did start before the compact revision. */
  compacted(compactRevision: number): void {
    const start = this.last + 1;
    must(
      compactRevision > start,
      `W5: ${this.name} was cancelled at revision ${start}, compacted is ${compactRevision}`,
    );
    this.last = compactRevision - 1;
  }
}
