import {
  type LogPage,
  MAX_LISTED_PODS,
  MAX_RECORD_BYTES,
  NewestLines,
  type NodeQuery,
  type PostMortem,
  type PostMortemList,
  podMatcher,
  sizeOfRecord,
} from "@trireme/history";
import { ALL_LINES, searchLog } from "./log-search.ts";
import type { ContainerLog, KnownPod, PodArchive } from "./pod-archive.ts";

/** A file's modification time comes from a coarser clock than the times of its lines, and a pod's has whole seconds. */
const TIME_SLACK_MS = 1000;

/** Returns the newest matching lines of the node. If `isCancelled` returns true, returns those found so far. */
export async function queryLogs(archive: PodArchive, query: NodeQuery, isCancelled: () => boolean): Promise<LogPage> {
  const { container: only, include = "", limit, since = 0, until = Infinity } = query;
  const pods = (await selectPods(archive, query)).toSorted((a, b) => b.createdAt - a.createdAt);
  const logs: (ContainerLog & { readonly pod: KnownPod })[] = [];
  for (const pod of pods) {
    for (const log of await archive.logsOf(pod, since - TIME_SLACK_MS)) {
      if (log.container === (only ?? log.container)) logs.push({ ...log, pod });
    }
  }
  const newest = new NewestLines(limit);
  const first = lineTime(since, "000000");
  const last = until === Infinity ? ALL_LINES.until : lineTime(until, "999999");
  // Once the page is full, the logs that were written before its first line are not read.
  for (const { container, files, modifiedAt, pod } of logs.toSorted((a, b) => b.modifiedAt - a.modifiedAt)) {
    if (isCancelled() || modifiedAt + TIME_SLACK_MS < Date.parse(newest.floor)) break;
    const floor = newest.floor > first ? newest.floor : first;
    const filter = { since: floor, until: last, include: include.toLowerCase(), limit, isCancelled };
    const { isTruncated, lines } = await searchLog(files, filter);
    const named = lines.map((line) => ({ ...line, namespace: pod.namespace, pod: pod.name, container }));
    newest.add(named, isTruncated);
  }
  return {
    lines: newest.lines,
    pods: pods.slice(0, MAX_LISTED_PODS).map(({ name, namespace, removedAt }) => {
      return { namespace, name, node: archive.node, removedAt };
    }),
    truncated: newest.floor !== "",
    problems: isCancelled() ? ["the search took too long; select fewer pods or a shorter period"] : [],
  };
}

/** Returns the node's newest post-mortems that match a query. */
export async function queryPostMortems(archive: PodArchive, query: NodeQuery): Promise<PostMortemList> {
  const { limit, since = 0, until = Infinity } = query;
  const files = (await selectPods(archive, query))
    .flatMap(({ uid }) => archive.postMortemsOf(uid))
    .filter(({ time }) => time >= since)
    .toSorted((a, b) => b.time - a.time);
  const items: PostMortem[] = [];
  let bytes = 0;
  for (const file of files) {
    const item = await archive.readPostMortem(file);
    if (item === undefined || item.finishedAt < since || item.finishedAt > until) continue;
    bytes += sizeOfRecord(item);
    if (bytes > MAX_RECORD_BYTES || items.push(item) === limit) break;
  }
  return { items, problems: [] };
}

/** Returns the matching pods that existed in the period of a query. */
async function selectPods(archive: PodArchive, query: NodeQuery): Promise<KnownPod[]> {
  const { since = 0, until = Infinity } = query;
  const matches = podMatcher(query);
  const existed = ({ createdAt, removedAt = Infinity }: KnownPod): boolean =>
    removedAt >= since && createdAt <= until + TIME_SLACK_MS;
  return (await archive.pods()).filter((pod) => existed(pod) && matches(pod));
}

function lineTime(ms: number, nanoseconds: string): string {
  return `${new Date(ms).toISOString().slice(0, -1)}${nanoseconds}Z`;
}
