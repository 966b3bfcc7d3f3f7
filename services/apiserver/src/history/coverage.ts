/** Tracks which revisions a server has recorded. */

/** Beyond this number, the oldest gaps are merged. */
const MAX_GAPS = 32;

/** The revisions `(after, until]`, which were written between the times `from` and `to`. */
export interface Gap {
  /** 0 for the time before the history began. */
  readonly after: number;
  readonly until: number;
  readonly from: number;
  readonly to: number;
}

/** Invariant: the files have all records up to `revision`, except for those in `gaps` and evicted ones. */
export interface Coverage {
  readonly revision: number;
  /** When `revision` was current. */
  readonly time: number;
  /** Disjoint, oldest first. */
  readonly gaps: readonly Gap[];
}

export const NOTHING: Coverage = { revision: 0, time: 0, gaps: [] };

/** Whether a gap contains a write. Revision 1 is the empty store. */
export function lacksRevisions({ gaps }: Coverage): boolean {
  return gaps.some(({ until }) => until > 1);
}

/** Advances to `revision` without the records up to it. */
export function skipTo(coverage: Coverage, revision: number, time: number): Coverage {
  if (revision <= coverage.revision) return coverage;
  const gap = { after: coverage.revision, until: revision, from: coverage.time, to: time };
  const last = coverage.gaps.at(-1);
  const isAdjacent = last !== undefined && last.after > 0 && last.until === gap.after;
  const gaps = isAdjacent ? coverage.gaps.with(-1, span(last, gap)) : [...coverage.gaps, gap];
  return { revision, time, gaps: gaps.length > MAX_GAPS ? gaps.toSpliced(1, 2, span(gaps[1]!, gaps[2]!)) : gaps };
}

/** Returns to an earlier revision, as if later ones had never been recorded. */
export function rewindTo(coverage: Coverage, revision: number, time: number): Coverage {
  if (revision >= coverage.revision) return coverage;
  const gaps = coverage.gaps.filter(({ after }) => after < revision);
  return { revision, time, gaps: gaps.map((gap) => ({ ...gap, until: Math.min(gap.until, revision) })) };
}

/** Removes the revisions that `copied` and the coverage of a peer have in common from the gaps. */
export function withCopied(coverage: Coverage, copied: Gap, peer: Coverage): Coverage {
  const missing: readonly Gap[] = [
    ...peer.gaps.flatMap((gap) => intersection(gap, copied)),
    ...intersection({ after: peer.revision, until: Infinity, from: peer.time, to: Infinity }, copied),
    // The gap may have grown during the copy.
    { after: copied.until, until: Infinity, from: copied.to, to: Infinity },
  ];
  const remaining = (gap: Gap): Gap[] =>
    gap.after === copied.after ? missing.flatMap((one) => intersection(gap, one)) : [gap];
  return { ...coverage, gaps: coverage.gaps.flatMap(remaining) };
}

function span(first: Gap, last: Gap): Gap {
  return { ...first, until: last.until, to: last.to };
}

function intersection(a: Gap, b: Gap): Gap[] {
  const after = Math.max(a.after, b.after);
  const until = Math.min(a.until, b.until);
  const from = Math.max(a.from, b.from);
  const to = Math.min(a.to, b.to);
  return after < until ? [{ after, until, from: Math.min(from, to), to }] : [];
}
