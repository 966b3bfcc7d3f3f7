import type { Job, Pod } from "@trireme/api";

/** Annotation and label key that holds a pod's completion index in an Indexed Job. */
export const INDEX_KEY = "batch.kubernetes.io/job-completion-index";
const FAILURE_COUNT = "batch.kubernetes.io/job-index-failure-count";
const IGNORED_FAILURE_COUNT = "batch.kubernetes.io/job-index-ignored-failure-count";

/** The failures of an index before a pod was created. `ignored` counts those that matched an `Ignore` rule. */
export interface Attempt {
  readonly failures: number;
  readonly ignored: number;
}

export function isIndexed({ spec }: Job): boolean {
  return spec.completionMode === "Indexed";
}

/** Returns a pod's completion index. A pod without one gets Infinity, which is out of range for every Job. */
export function indexOf(pod: Pod): number {
  return integerAnnotation(pod, INDEX_KEY) ?? Infinity;
}

export function attemptOf(pod: Pod): Attempt {
  return {
    failures: integerAnnotation(pod, FAILURE_COUNT) ?? 0,
    ignored: integerAnnotation(pod, IGNORED_FAILURE_COUNT) ?? 0,
  };
}

export function attemptAnnotations({ failures, ignored }: Attempt): Record<string, string> {
  return { [FAILURE_COUNT]: String(failures), ...(ignored === 0 ? {} : { [IGNORED_FAILURE_COUNT]: String(ignored) }) };
}

function integerAnnotation({ metadata }: Pod, key: string): number | undefined {
  const text = metadata.annotations?.[key];
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : undefined;
}

/** Parses indexes such as `0-2,5`. Ignores invalid parts and indexes from `end` on. */
export function parseIndexes(text: string | undefined, end: number): Set<number> {
  const indexes = new Set<number>();
  for (const part of (text ?? "").split(",")) {
    const match = /^(\d+)(?:-(\d+))?$/.exec(part);
    if (match === null) continue;
    const first = Number(match[1]);
    for (let index = first; index < end && index <= Number(match[2] ?? first); index++) indexes.add(index);
  }
  return indexes;
}

/** Formats indexes as Kubernetes does, collapsing runs of three or more into ranges: `0-2,5`. */
export function formatIndexes(indexes: ReadonlySet<number>): string {
  const runs: [number, number][] = [];
  for (const index of [...indexes].toSorted((a, b) => a - b)) {
    const last = runs.at(-1);
    if (last !== undefined && last[1] === index - 1) last[1] = index;
    else runs.push([index, index]);
  }
  return runs
    .map(([from, to]) => (from === to ? `${from}` : to === from + 1 ? `${from},${to}` : `${from}-${to}`))
    .join(",");
}
