export interface Series {
  readonly name: string;
  readonly values: readonly (number | null)[];
}

/** More lines cannot be distinguished. */
const MAX_LINES = 6;

/** Returns the lines of a chart. If there are too many series, the earlier ones share a line that keeps their spikes. */
export function linesOf(all: readonly Series[]): readonly Series[] {
  if (all.length <= MAX_LINES) return all;
  const lastOf = ({ values }: Series): number => values.findLastIndex((value) => value !== null);
  const others = all.toSorted((a, b) => lastOf(b) - lastOf(a)).slice(MAX_LINES - 1);
  const values = others[0]!.values.map((_, at) => {
    const measured = others.flatMap((one) => one.values[at] ?? []);
    return measured.length === 0 ? null : Math.max(...measured);
  });
  return [...all.filter((one) => !others.includes(one)), { name: `highest of ${others.length} others`, values }];
}
