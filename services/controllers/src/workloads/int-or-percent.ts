/** Resolves a number of pods, or a percentage of `total` such as `25%`. */
export function resolveCount(value: number | string, total: number, round: (value: number) => number): number {
  if (typeof value === "number") return Math.max(0, value);
  const percent = /^(\d+)%$/.exec(value)?.[1];
  return percent === undefined ? 0 : round((Number(percent) * total) / 100);
}
