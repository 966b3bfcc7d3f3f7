// Reads the memory usage of cluster processes from /proc.
import { readFileSync } from "node:fs";
import { sleep } from "@trireme/base";
import { type ClusterStatus, status } from "../../e2e/cluster.ts";
import { median, printFigure } from "../report/figures.ts";

const READINGS = 5;
const INTERVAL_MS = 2_000;

/** Memory usage in bytes. `rss` counts shared pages in full; `pss` divides them among the processes sharing them. */
export interface Memory {
  readonly rss: number;
  readonly pss: number;
}

/** Memory usage by process or group of processes. */
export type Figures = ReadonlyMap<string, Memory>;

export const MB = 1024 * 1024;

/** Prints the PSS of each figure, with `fresh` as the baseline. `verdict` returns the fields that describe a goal. */
export function printMemory(
  state: string,
  figures: Figures,
  fresh: Figures | undefined,
  verdict: (figure: string, memory: Memory) => object | undefined,
): void {
  for (const [figure, memory] of figures) {
    const before = fresh?.get(figure);
    printFigure({
      bench: "memory",
      figure: `${figure}, ${state}`,
      unit: "MB PSS",
      value: memory.pss / MB,
      baseline: before && before.pss / MB,
      details: { rss: memory.rss / MB, ...verdict(figure, memory) },
    });
  }
}

/** Returns a process's memory usage. */
export function memoryOf(pid: number): Memory {
  const text = readFileSync(`/proc/${pid}/smaps_rollup`, "utf8");
  const field = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(text)?.[1] ?? 0) * 1024;
  return { rss: field("Rss"), pss: field("Pss") };
}

export function sumOf(parts: readonly Memory[]): Memory {
  return {
    rss: parts.reduce((sum, one) => sum + one.rss, 0),
    pss: parts.reduce((sum, one) => sum + one.pss, 0),
  };
}

/** Takes several readings and returns the median of each measurement. */
export async function medians(read: (cluster: ClusterStatus) => Figures): Promise<Figures> {
  const readings: Figures[] = [];
  for (let i = 0; i < READINGS; i++) {
    if (i > 0) await sleep(INTERVAL_MS);
    readings.push(read(await status()));
  }
  return new Map(
    [...readings[0]!.keys()].map((figure) => {
      const all = readings.map((one) => one.get(figure)!);
      return [figure, { rss: median(all.map(({ rss }) => rss)), pss: median(all.map(({ pss }) => pss)) }];
    }),
  );
}
