/** Records that a container was running at a given time. All machines share the same kernel clock. */
export interface Observation {
  readonly atMs: number;
  readonly node: string;
  readonly pod: string;
  readonly container: string;
}

/** Returns the acknowledged writes that are missing or have the wrong value. */
export function lostWrites(acknowledged: ReadonlyMap<string, string>, found: ReadonlyMap<string, string>): string[] {
  return [...acknowledged].flatMap(([name, value]) => {
    const now = found.get(name);
    if (now === value) return [];
    return [now === undefined ? `${name} is missing` : `${name} is ${now} and should be ${value}`];
  });
}

/** Returns the pods that ran in two containers at once: the first container was observed again after the second one. */
export function parallelRuns(observations: readonly Observation[]): string[] {
  const spans = new Map<string, { pod: string; node: string; container: string; from: number; to: number }>();
  for (const { atMs, node, pod, container } of observations) {
    const key = `${node} ${container}`;
    const span = spans.get(key);
    if (span === undefined) spans.set(key, { pod, node, container, from: atMs, to: atMs });
    else Object.assign(span, { from: Math.min(span.from, atMs), to: Math.max(span.to, atMs) });
  }
  const all = [...spans.values()].toSorted((a, b) => a.from - b.from);
  return all.flatMap((one, i) =>
    all.slice(i + 1).flatMap((other) => {
      const together = Math.min(one.to, other.to) - other.from;
      if (one.pod !== other.pod || together < 0) return [];
      const where = `${one.container.slice(0, 8)} on ${one.node} and ${other.container.slice(0, 8)} on ${other.node}`;
      return [`${one.pod} ran in ${where} for at least ${Math.round(together)} ms`];
    }),
  );
}

/** Returns the differences between the running containers and those in the API. Each must run exactly once. */
export function wrongCounts(running: readonly string[], wanted: readonly string[]): string[] {
  const count = (list: readonly string[], id: string): number => list.filter((one) => one === id).length;
  return [...new Set([...running, ...wanted])].flatMap((id) => {
    const [runs, should] = [count(running, id), count(wanted, id)];
    if (runs === should && runs === 1) return [];
    return [`container ${id.slice(0, 8)}: runs ${runs} times, is in ${should} pods`];
  });
}
