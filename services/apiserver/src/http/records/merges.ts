/**
 * Merges the responses of nodes. A node is not trusted: its records are checked, restricted to the queried namespace
 * and attributed to it, whatever they claim.
 */
import { TriremeError } from "@trireme/base";
import {
  type LogPage,
  MAX_LISTED_PODS,
  MAX_RECORD_BYTES,
  MAX_SERIES,
  NewestLines,
  type NodeQuery,
  type PostMortem,
  type PostMortemList,
  REQUEST_LOG,
  type SeriesHistory,
  type TrafficHistory,
  type UsageHistory,
  type VolumeHistory,
  sizeOfRecord,
} from "@trireme/history";

const LINE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/;

export interface Merge<T> {
  /** Throws if the response is malformed. */
  add(response: unknown, node: string): void;
  result(problems: readonly string[]): T;
}

/** Returns whether a pod exists and is bound to the node. */
export type IsBound = (namespace: string, pod: string, node: string) => boolean;

/** Returns the part of a page that a node can have without a selected pod. */
function requestsOf(page: LogPage): LogPage {
  const { container, podSuffix } = REQUEST_LOG;
  const lines = page.lines.filter((one) => one.container === container && one.pod.endsWith(podSuffix));
  return { ...page, lines, pods: page.pods.filter(({ name }) => name.endsWith(podSuffix)) };
}

export function mergeLogs(
  query: NodeQuery,
  isBound: IsBound,
  hadPod: (node: string) => boolean,
  now: number,
): Merge<LogPage> {
  const newest = new NewestLines(query.limit);
  let pods: LogPage["pods"] = [];
  return {
    add(response, node) {
      const page = hadPod(node) ? (response as LogPage) : requestsOf(response as LogPage);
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

/** The values of one series at one time. */
type Point<F extends string> = Readonly<Record<F, number | null>>;

/** Joins the series of pods with the same name, such as the successive pods of a StatefulSet. */
export const mergeUsage = (query: NodeQuery): Merge<UsageHistory> =>
  mergeSeries(query, ["memoryBytes", "cpuMillicores"], (first) => first);

/** Joins the series of a claim whose volume has moved to another node. */
export const mergeVolumes = (query: NodeQuery): Merge<VolumeHistory> =>
  mergeSeries(query, ["usedBytes"], (first) => first);

/** Adds up the requests through all nodes. Each node's times have the weight of its requests. */
export function mergeTraffic(query: NodeQuery): Merge<TrafficHistory> {
  const fields = ["requestsPerSecond", "arrivalsPerSecond", "errorsPerSecond", "latencyMs", "p95Ms"] as const;
  return mergeSeries(query, fields, (a, b) => {
    const sum = (of: (point: typeof a) => number | null): number => (of(a) ?? 0) + (of(b) ?? 0);
    const mean = (field: "latencyMs" | "p95Ms"): number | null => {
      const weight = sum((one) => (one[field] === null ? 0 : one.requestsPerSecond));
      return weight === 0 ? null : sum((one) => (one[field] ?? 0) * one.requestsPerSecond!) / weight;
    };
    return {
      requestsPerSecond: sum((one) => one.requestsPerSecond),
      // A node of 0.5.0 reports no arrivals.
      arrivalsPerSecond: sum((one) => one.arrivalsPerSecond ?? one.requestsPerSecond),
      errorsPerSecond: sum((one) => one.errorsPerSecond),
      latencyMs: mean("latencyMs"),
      p95Ms: mean("p95Ms"),
    };
  });
}

/** Joins series with the same name. A point is measured if its first field is, and `join` combines two such points. */
function mergeSeries<F extends string>(
  query: NodeQuery,
  fields: readonly [F, ...F[]],
  join: (first: Point<F>, second: Point<F>) => Point<F>,
): Merge<SeriesHistory<F>> {
  const { start, stepMs, steps } = query.grid!;
  type Series = SeriesHistory<F>["series"][number];
  const kept = new Map<string, Series>();
  let isTruncated = false;
  const byField = <T>(value: (field: F) => T) =>
    Object.fromEntries(fields.map((field) => [field, value(field)])) as Record<F, T>;
  const pointOf = (series: Series | undefined, at: number): Point<F> | undefined =>
    series !== undefined && isAmount(series[fields[0]][at])
      ? byField((field) => (isAmount(series[field]?.[at]) ? series[field][at]! : null))
      : undefined;
  const lastStep = (series: Series): number => series[fields[0]].findLastIndex((value) => value !== null);
  return {
    add(response, node) {
      const { series } = response as SeriesHistory<F>;
      const own =
        query.node === undefined
          ? inNamespace(query, series).slice(0, query.limit)
          : series.slice(0, 1).map((one) => ({ ...one, namespace: undefined, name: node }));
      for (const added of own) {
        const { name, namespace } = added;
        check(areTexts(name, namespace ?? ""));
        const key = `${namespace}/${name}`;
        const known = kept.get(key);
        const points = Array.from({ length: steps }, (_, at) => {
          const first = pointOf(known, at);
          const second = pointOf(added, at);
          return first && second ? join(first, second) : (first ?? second);
        });
        kept.set(key, { namespace, name, ...byField((field) => points.map((point) => point?.[field] ?? null)) });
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
      problems: isTruncated
        ? [...problems, `only the ${MAX_SERIES} most recent series are returned; select a shorter period`]
        : problems,
    }),
  };
}

const isAmount = (value: unknown): boolean =>
  typeof value === "number" && value >= 0 && value <= Number.MAX_SAFE_INTEGER;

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
