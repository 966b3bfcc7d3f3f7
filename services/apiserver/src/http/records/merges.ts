/**
 * Merges the responses of nodes. A node is not trusted: its records are checked, restricted to the queried namespace
 * and attributed to it, whatever they claim.
 */
import { TriremeError } from "@trireme/base";
import {
  type LogPage,
  MAX_LISTED_PODS,
  MAX_RECORD_BYTES,
  NewestLines,
  type NodeQuery,
  type PostMortem,
  type PostMortemList,
  type UsageHistory,
  sizeOfRecord,
} from "@trireme/history";

export const MAX_SERIES = 100;

const LINE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/;

export interface Merge<T> {
  /** Throws if the response is malformed. */
  add(response: unknown, node: string): void;
  result(problems: readonly string[]): T;
}

/** Returns whether a pod exists and is bound to the node. */
export type IsBound = (namespace: string, pod: string, node: string) => boolean;

export function mergeLogs(query: NodeQuery, isBound: IsBound, now: number): Merge<LogPage> {
  const newest = new NewestLines(query.limit);
  let pods: LogPage["pods"] = [];
  return {
    add(response, node) {
      const page = response as LogPage;
      const lines = inNamespace(query, page.lines).map(({ container, namespace, pod, stream, text, time }) => {
        check(areTexts(container, namespace, pod, stream, text, time) && LINE_TIME.test(time));
        return { time, namespace, pod, container, stream, text };
      });
      const listed = inNamespace(query, page.pods).map(({ name, namespace = "", removedAt }) => {
        check(areTexts(name, namespace) && Number.isFinite(removedAt ?? 0));
        return { namespace, name, node, removedAt: removedAt ?? (isBound(namespace, name, node) ? undefined : now) };
      });
      newest.add(lines.toReversed(), page.truncated);
      pods = [...pods, ...listed].toSorted((a, b) => (b.removedAt ?? now) - (a.removedAt ?? now));
      pods = pods.slice(0, MAX_LISTED_PODS);
    },
    result: (problems) => ({ lines: newest.lines, pods, truncated: newest.floor !== "", problems }),
  };
}

export function mergePostMortems(query: NodeQuery): Merge<PostMortemList> {
  let kept: { readonly item: PostMortem; readonly bytes: number }[] = [];
  return {
    add(response, node) {
      const added = inNamespace(query, (response as PostMortemList).items).map((item) => {
        check(isPostMortem(item));
        return { item: { ...item, node }, bytes: sizeOfRecord(item) };
      });
      let total = 0;
      kept = [...kept, ...added]
        .toSorted((a, b) => b.item.finishedAt - a.item.finishedAt)
        .filter(({ bytes }, index) => (total += bytes) <= MAX_RECORD_BYTES && index < query.limit);
    },
    result: (problems) => ({ items: kept.map(({ item }) => item), problems }),
  };
}

/** Joins the series of pods with the same name, such as the successive pods of a StatefulSet. */
export function mergeUsage(query: NodeQuery): Merge<UsageHistory> {
  const { start, stepMs, steps } = query.grid!;
  type Series = UsageHistory["series"][number];
  const kept = new Map<string, Series>();
  let isTruncated = false;
  const join = (values: Series["memoryBytes"], known: Series["memoryBytes"] = []): (number | null)[] =>
    Array.from({ length: steps }, (_, at) => known[at] ?? (Number.isFinite(values[at]) ? values[at]! : null));
  const lastStep = ({ memoryBytes }: Series): number => memoryBytes.findLastIndex((value) => value !== null);
  return {
    add(response, node) {
      const { series } = response as UsageHistory;
      const own =
        query.node === undefined
          ? inNamespace(query, series).slice(0, query.limit)
          : series.slice(0, 1).map((one) => ({ ...one, namespace: undefined, name: node }));
      for (const { cpuMillicores, memoryBytes, name, namespace } of own) {
        check(areTexts(name, namespace ?? ""));
        const key = `${namespace}/${name}`;
        const known = kept.get(key);
        const cpu = join(cpuMillicores, known?.cpuMillicores);
        kept.set(key, { namespace, name, cpuMillicores: cpu, memoryBytes: join(memoryBytes, known?.memoryBytes) });
      }
      for (const [key] of [...kept].toSorted(([, a], [, b]) => lastStep(b) - lastStep(a)).slice(MAX_SERIES)) {
        kept.delete(key);
        isTruncated = true;
      }
    },
    result: (problems) => ({
      start,
      stepMs,
      series: [...kept.values()].toSorted((a, b) => a.name.localeCompare(b.name)),
      problems: isTruncated ? [...problems, `only the ${MAX_SERIES} most recent series are returned`] : problems,
    }),
  };
}

function inNamespace<T extends { readonly namespace?: string | undefined }>(query: NodeQuery, all: readonly T[]): T[] {
  return all.filter(({ namespace }) => query.namespace === undefined || namespace === query.namespace);
}

function isPostMortem(item: PostMortem): boolean {
  const { container, image, labels, lastLines, message, namespace, owner, pod, probeFailures, reason, signal } = item;
  const named = [...item.references, ...(owner === undefined ? [] : [owner])].flatMap(({ kind, name }) => [kind, name]);
  const probes = probeFailures.flatMap((failure) => [failure.probe, failure.message]);
  return (
    areTexts(container, image, message ?? "", namespace, pod, reason, signal ?? "", ...named, ...probes) &&
    lastLines.every((line) => areTexts(line)) &&
    Object.values(labels).every((value) => areTexts(value)) &&
    [item.exitCode, item.finishedAt, item.restartCount, item.startedAt].every(Number.isFinite)
  );
}

const areTexts = (...values: readonly unknown[]): boolean => values.every((value) => typeof value === "string");

function check(isValid: boolean): void {
  if (!isValid) throw new TriremeError("InternalError", "malformed record");
}
