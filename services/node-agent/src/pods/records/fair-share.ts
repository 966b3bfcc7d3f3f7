/** A record that takes a part of a budget which all namespaces share. */
interface Charged {
  readonly namespace: string;
  readonly time: number;
  /** Whether it is removed before the other records of its namespace. */
  readonly isExpendable?: boolean;
}

/**
 * Returns the records to remove so that the rest costs at most `budget`: each time the oldest of the namespace that
 * uses the most. So a namespace below its equal share loses nothing to the others. Pure.
 */
export function overBudget<T extends Charged>(records: readonly T[], budget: number, cost: (record: T) => number): T[] {
  const sum = (some: readonly T[]): number => some.reduce((total, record) => total + cost(record), 0);
  let excess = sum(records) - budget;
  if (excess <= 0) return [];
  const rank = ({ isExpendable }: T): number => (isExpendable ? 1 : 0);
  const newestFirst = records.toSorted((a, b) => rank(a) - rank(b) || b.time - a.time);
  const shares = [...Map.groupBy(newestFirst, ({ namespace }) => namespace).values()].map((own) => ({
    own,
    used: sum(own),
  }));
  const removed: T[] = [];
  while (excess > 0) {
    const largest = shares.reduce((a, b) => (b.used > a.used ? b : a));
    const oldest = largest.own.pop();
    if (oldest === undefined) break;
    largest.used -= cost(oldest);
    excess -= cost(oldest);
    removed.push(oldest);
  }
  return removed;
}
