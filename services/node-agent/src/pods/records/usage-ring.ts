import { USAGE_RESOLUTIONS, type UsageGrid } from "@trireme/history";

/** The fields of a series, and how a step combines the samples of each. The names are part of the saved state. */
export type Fields<F extends string> = Readonly<Record<F, "mean" | "max">>;

/** One series at one resolution. A step is stored at its number modulo the length, NaN if unmeasured. */
export type Ring<F extends string> = Readonly<Record<F, Float32Array>> & RingPosition;

interface RingPosition {
  readonly stepMs: number;
  /** Number of the newest step since the epoch. */
  newest: number;
  /** Number of samples in the newest step. */
  samples: number;
}

const namesOf = <F extends string>(fields: Fields<F>): F[] => Object.keys(fields) as F[];

/** Returns a ring for each of {@link USAGE_RESOLUTIONS}. It has the values of `saved`, which may lack newer fields. */
export function createRings<F extends string>(fields: Fields<F>, saved: readonly Ring<never>[] = []): Ring<F>[] {
  return USAGE_RESOLUTIONS.map(({ stepMs, steps }, index) => {
    const values = namesOf(fields).map((name) => [name, new Float32Array(steps).fill(Number.NaN)]);
    return { ...Object.fromEntries(values), stepMs, newest: 0, samples: 0, ...saved[index] } as Ring<F>;
  });
}

export function addToRings<F extends string>(
  rings: readonly Ring<F>[],
  fields: Fields<F>,
  atMs: number,
  sample: Readonly<Record<NoInfer<F>, number>>,
): void {
  for (const ring of rings) {
    const step = Math.floor(atMs / ring.stepMs);
    const from = Math.min(step, ring.newest);
    const to = Math.max(step, ring.newest);
    ring.samples = step === ring.newest ? ring.samples + 1 : 1;
    ring.newest = step;
    for (const name of namesOf(fields)) {
      const values = ring[name];
      const { length } = values;
      // Clears the steps without samples. If the clock was set back, these are the steps that now lie in the future.
      for (let n = Math.max(from, to - length) + 1; n <= to; n++) values[n % length] = NaN;
      const before = ring.samples === 1 ? 0 : values[step % length]!;
      values[step % length] =
        fields[name] === "max" ? Math.max(before, sample[name]) : before + (sample[name] - before) / ring.samples;
    }
  }
}

/** Returns the values of a field at the times of a grid, whose step must be that of a ring. */
export function readRings<F extends string>(
  rings: readonly Ring<F>[],
  name: F,
  { start, stepMs, steps }: UsageGrid,
  round: (value: number) => number = Math.round,
): (number | null)[] {
  const ring = rings.find((one) => one.stepMs === stepMs)!;
  const values = ring[name];
  return Array.from({ length: steps }, (_, index) => {
    const step = start / stepMs + index;
    const value = step > ring.newest || step <= ring.newest - values.length ? NaN : values[step % values.length]!;
    return Number.isNaN(value) ? null : round(value);
  });
}
