// Prints one line per measurement, with its limit, in the format that `tri test` counts.

export const MB = 1_000_000;
export const MIB = 1024 * 1024;

let broken = 0;

/** Prints a measurement and whether it is within its limit. */
export function expectAtMost(name: string, figure: number, bound: number, unit: "MB" | "ms" | ""): void {
  const shown = (value: number): string => {
    if (unit === "MB") return `${(value / MB).toFixed(1)} MB`;
    return unit === "ms" ? `${value.toFixed(1)} ms` : String(value);
  };
  const kept = figure <= bound;
  if (!kept) broken += 1;
  process.stdout.write(`${kept ? "ok" : "not ok"} ${name}: ${shown(figure)} (limit ${shown(bound)})\n`);
}

export function note(text: string): void {
  process.stdout.write(`   ${text}\n`);
}

/** Whether all measurements were within their limits. */
export function allKept(): boolean {
  return broken === 0;
}
