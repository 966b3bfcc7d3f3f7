/** The containers that ran at one time, on any node: the pod's name for each ID. */
export type Sample = Readonly<Record<string, string>>;

/** Returns the acknowledged writes that are missing or have the wrong value. */
export function lostWrites(
  acknowledged: ReadonlyMap<string, string>,
  found: ReadonlyMap<string, string | undefined>,
): string[] {
  return [...acknowledged].flatMap(([name, value]) => {
    const now = found.get(name);
    if (now === value) return [];
    return [now === undefined ? `${name} is missing` : `${name} is ${now} and should be ${value}`];
  });
}

/** Returns the pods that ran in two containers at once. */
export function parallelRuns(samples: readonly Sample[]): string[] {
  const repeated = samples.flatMap((sample) => Object.values(sample).filter((pod, i, all) => all.indexOf(pod) < i));
  return [...new Set(repeated)];
}
