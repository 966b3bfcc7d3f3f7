import { type Progress, formatBytes, progressMode } from "../../shared/progress.ts";

const WIDTH = 20;
const REDRAW_MS = 100;
/** Interval between reports without a terminal. */
const REPEAT_MS = 3000;

export function formatBar(name: string, bytes: number, total: number | undefined): string {
  if (!total) return `${name} ${formatBytes(bytes)}`;
  const done = "#".repeat(Math.floor(Math.min(1, bytes / total) * WIDTH));
  return `${name} [${done.padEnd(WIDTH, "-")}] ${formatBytes(bytes)} of ${formatBytes(total)}`;
}

/** Runs a transfer and shows its progress. Returns the number of bytes that it has reported. */
export async function withProgressBar(
  progress: Progress,
  { name, total }: { readonly name: string; readonly total?: number | undefined },
  transfer: (onBytes: (bytes: number) => void) => Promise<void>,
): Promise<number> {
  let sum = 0;
  const draw = (): void => progress.tick(formatBar(name, sum, total));
  const timer = setInterval(draw, progressMode() === "tty" ? REDRAW_MS : REPEAT_MS);
  try {
    await transfer((bytes) => (sum += bytes));
    return sum;
  } finally {
    clearInterval(timer);
    progress.tick();
  }
}
