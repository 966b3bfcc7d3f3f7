/** Events tracked for coverage. A campaign fails if an expected event never occurred. */
export const COUNTED = [
  "writes",
  "reads",
  "definite failures",
  "unknown outcomes",
  "interrupted writes resolved",
  "elections",
  "crashes",
  "power losses",
  "restarts",
  "pauses",
  "partitions",
  "one-way partitions",
  "isolations",
  "messages lost",
  "messages duplicated",
  "messages reordered",
  "connections broken",
  "torn tails",
  "failed syncs",
  "disk hangs",
  "clock jumps",
  "segments created",
  "log truncations",
  "snapshots written",
  "snapshots installed",
  "compactions",
  "leadership transfers",
  "members added",
  "learners promoted",
  "members removed",
  "files corrupted",
  "WALs truncated",
  "stores emptied",
  "disks rolled back",
  "members replaced",
  "leases granted",
  "leases renewed",
  "leases expired",
  "events delivered",
  "watches resumed",
  "watches compacted",
  "progress notifications",
] as const;

/** The name of a counted event. */
export type Counted = (typeof COUNTED)[number];

/** Campaigns with at least this many seeds must cover every event except the rare ones. */
export const USUAL_FROM_SEEDS = 100;

/** Events that are too rare to expect in short campaigns. A torn WAL tail occurs in about 1% of seeds. */
const RARE: ReadonlySet<string> = new Set(["torn tails"]);
const RARE_FROM_SEEDS = 500;

export class Coverage<C extends string = Counted> {
  private readonly times = new Map<C, number>();
  private readonly counted: readonly C[];

  constructor(counted = COUNTED as readonly string[] as readonly C[]) {
    this.counted = counted;
  }

  add(what: C, times = 1): void {
    if (times > 0) this.times.set(what, this.count(what) + times);
  }

  count(what: C): number {
    return this.times.get(what) ?? 0;
  }

  /** Returns the counts in a serializable form. */
  counts(): readonly (readonly [C, number])[] {
    return [...this.times];
  }

  addAll(counts: readonly (readonly [C, number])[]): void {
    for (const [what, times] of counts) this.add(what, times);
  }

  /** Returns the events that are expected for this number of seeds but never occurred. */
  missing(seeds: number): C[] {
    const due = (what: C): boolean => seeds >= (RARE.has(what) ? RARE_FROM_SEEDS : USUAL_FROM_SEEDS);
    return this.counted.filter((what) => this.count(what) === 0 && due(what));
  }

  describe(): string {
    return this.counted.map((what) => `${what} ${this.count(what)}`).join(", ");
  }
}
