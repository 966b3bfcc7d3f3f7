/**
 * Maximum number of checks per search. Isolating one rejected item among 4,000 takes 24. Callers omit items already
 * known to be rejected, so the next search finds the rest.
 */
const MAX_CHECKS = 64;

export interface SearchResult<T> {
  readonly accepted: readonly T[];
  /** Items that make the tool reject its input. */
  readonly rejected: readonly T[];
  /** Items that were not checked. */
  readonly skipped: readonly T[];
}

/**
 * Bisects `items` to find those that make a system tool reject its whole input, as defence in depth. Returns undefined
 * if the tool rejects even an empty input, in which case no item is at fault.
 */
export async function searchAccepted<T>(
  items: readonly T[],
  accepts: (items: readonly T[]) => Promise<boolean>,
): Promise<SearchResult<T> | undefined> {
  if (!(await accepts([]))) return undefined;
  let accepted: readonly T[] = [];
  const rejected: T[] = [];
  const skipped: T[] = [];
  const pending = [items];
  for (let checks = 0, some = pending.pop(); some !== undefined; some = pending.pop()) {
    const more = [...accepted, ...some];
    if (checks++ >= MAX_CHECKS) skipped.push(...some);
    else if (await accepts(more)) accepted = more;
    else if (some.length === 1) rejected.push(...some);
    else {
      const half = Math.ceil(some.length / 2);
      pending.push(some.slice(half), some.slice(0, half));
    }
  }
  return { accepted, rejected, skipped };
}
