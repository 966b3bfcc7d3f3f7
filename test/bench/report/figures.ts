// Output of benchmarks: one JSON line per figure.

export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1]!;
}

export const ROUNDS = 3;

export async function medianOfRounds(measure: () => Promise<number>): Promise<number> {
  const values: number[] = [];
  while (values.length < ROUNDS) values.push(await measure());
  return median(values);
}

export interface Figure {
  readonly bench: string;
  readonly figure: string;
  readonly unit: string;
  readonly value: number;
  readonly baseline?: number | undefined;
  /** Further fields of the line, such as a goal. */
  readonly details?: object | undefined;
}

/** Returns a figure's line: four significant digits, and the ratio to a baseline that was measured in the same run. */
export function formatFigure(line: Figure): string {
  const ratio = line.baseline === undefined ? undefined : line.value / line.baseline;
  const round = (_: string, value: unknown): unknown =>
    typeof value === "number" ? Number(value.toPrecision(4)) : value;
  return JSON.stringify({ ...line, ratio, details: undefined, ...line.details }, round);
}

export function printFigure(line: Figure): void {
  console.log(formatFigure(line));
}
