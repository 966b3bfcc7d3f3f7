import { formatTime } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { type HistoryPage, type HistoryQuery, qualifiedResource } from "@trireme/history";
import type { Archive } from "./archive.ts";
import type { Gap } from "./coverage.ts";
import type { Reader } from "./reader.ts";
import { type HistoryRecord, type Position, type Row, positionOf } from "./records.ts";
import type { Segment, Stream } from "./segments.ts";
import { commandKeys } from "./summary.ts";

/** A longer gap is not a number of writes: a restore adds a billion to the revision. */
const RESTORED_REVISIONS = 500_000_000;

export interface Query extends Omit<HistoryQuery, "limit" | "continue"> {
  readonly limit: number;
  /** Only entries before this position match. */
  readonly before?: Position | undefined;
}

export interface Search {
  readonly archive: Archive;
  readonly reader: Reader;
  /** Yields to other requests. Throws if the client has disconnected. */
  readonly pause: () => Promise<void>;
}

/** Returns the newest matching entries that the reader may see. */
export async function searchEntries({ archive, reader, pause }: Search, query: Query): Promise<HistoryPage> {
  const { limit } = query;
  const since = Math.max(query.since ?? 0, archive.cutoff);
  // Later revisions may be appended to some streams only.
  const end: Position = [archive.coverage.revision + 1, 0];
  const before = query.before === undefined || compare(query.before, end) > 0 ? end : query.before;
  const bounded = { ...query, since, before };
  const segments = archive.segments.all().filter((segment) => mayMatch(segment, bounded));
  const problems = new Set<string>();
  let found: Row[] = [];
  for (const segment of segments.toSorted((a, b) => b.extent.maxRevision - a.extent.maxRevision)) {
    // Segments overlap, so the page is complete only if the remaining ones are older than all of it.
    const oldest = found[limit]?.entry.revision ?? 0;
    if (segment.extent.maxRevision < oldest) break;
    if (!reader.maySeeSome(segment)) continue;
    await pause();
    const rows = await archive.segments.rows(segment).catch((thrown: unknown) => {
      problems.add(`this server cannot read a part of its history: ${errorFrom(thrown).code}`);
      return [];
    });
    const matching = rows.filter((row) => row.entry.revision >= oldest && matches(row, bounded));
    const added = await reader.visible(matching);
    if (added.length > 0) found = [...found, ...added].toSorted(newestFirst).slice(0, limit + 1);
  }
  const entries = found.slice(0, limit).map(({ entry }) => entry);
  const last = found.length > limit ? entries.at(-1) : undefined;
  const losses = lossesOf(archive, reader, { ...query, since: last?.time ?? since });
  return {
    entries,
    continue: last?.id,
    keptSince: keptSince(archive, reader, query),
    problems: [...problems, ...losses],
  };
}

/** Returns the change with an id, or undefined if it does not exist or the reader may not see it. */
export async function findChange({ archive, reader, pause }: Search, id: string): Promise<HistoryRecord | undefined> {
  const [revision = 0] = positionOf(id) ?? [];
  for (const segment of archive.segments.all()) {
    const { stream, extent, summary } = segment;
    if (stream.source === "event" || revision < extent.minRevision || revision > extent.maxRevision) continue;
    if (summary?.mayHave(id) === false || !reader.maySeeSome(segment)) continue;
    await pause();
    const row = (await archive.segments.rows(segment)).find(({ entry }) => entry.id === id);
    if (row === undefined) continue;
    if (row.entry.time < archive.cutoff || (await reader.visible([row])).length === 0) return undefined;
    return (await archive.segments.records(segment, revision - 1, revision)).find((one) => one.row.entry.id === id);
  }
  return undefined;
}

type BoundedQuery = Query & { readonly since: number; readonly before: Position };

function selects({ type, namespace, system }: Query, stream: Pick<Stream, "source" | "namespace">): boolean {
  if (type !== undefined && (type === "event") !== (stream.source === "event")) return false;
  return (namespace ?? stream.namespace) === stream.namespace && (system !== false || stream.source !== "system");
}

function mayMatch({ stream, extent, summary }: Segment, query: BoundedQuery): boolean {
  const { resource, name, since, until = Infinity, before } = query;
  if (!selects(query, stream) || extent.minRevision > before[0]) return false;
  if (extent.maxTime < since || extent.minTime > until) return false;
  return [resource, name, query.command].every((key) => key === undefined || summary?.mayHave(key) !== false);
}

function matches({ entry }: Row, query: BoundedQuery): boolean {
  const { object, time, revision, id } = entry;
  const { namespace, resource, name = object.name, since, until = Infinity, before } = query;
  if (time < since || time > until || name !== object.name) return false;
  if (revision >= before[0] && compare(positionOf(id)!, before) >= 0) return false;
  if (query.command !== undefined && !commandKeys(entry).includes(query.command)) return false;
  // The Events of cluster-scoped objects are stored in a namespace.
  if (namespace !== undefined && object.namespace === undefined && object.kind !== "Namespace") return false;
  return resource === undefined || resource === qualifiedResource(object);
}

function compare(a: Position, b: Position): number {
  return a[0] - b[0] || a[1] - b[1];
}

function newestFirst({ entry: a }: Row, { entry: b }: Row): number {
  return b.revision - a.revision || compare(positionOf(b.id)!, positionOf(a.id)!);
}

/** Evictions reveal the names of namespaces, so they are reported to the readers of their events only. */
function evictionsOf(archive: Archive, reader: Reader, query: Query): Archive["evictions"] {
  return archive.evictions.filter((one) => selects(query, one) && reader.mayListEvents(one.namespace));
}

function keptSince(archive: Archive, reader: Reader, query: Query): number {
  const began = archive.coverage.gaps.find(({ after }) => after === 0)?.to ?? 0;
  const evictions = query.namespace === undefined ? [] : evictionsOf(archive, reader, query);
  return Math.max(archive.cutoff, began, ...evictions.map(({ time }) => time));
}

/** Describes the gaps and evictions between `since` and `until`. */
function lossesOf(archive: Archive, reader: Reader, query: Query & { readonly since: number }): string[] {
  const { since, until = Infinity } = query;
  const gaps = archive.coverage.gaps.filter(({ after, from, to }) => after > 0 && to >= since && from <= until);
  const evictions = evictionsOf(archive, reader, query).filter(({ time }) => time >= since);
  return [
    ...gaps.map(describeGap),
    ...evictions.map(({ source, namespace, time }) => {
      const [what, setting] = source === "event" ? ["events", "events"] : [`${source} changes`, "changes"];
      const where = namespace === "" ? "of cluster-scoped objects" : `in namespace ${namespace}`;
      return `${what} ${where} until ${formatTime(time)} were removed to stay within the setting history.${setting}-mib`;
    }),
  ];
}

function describeGap({ after, until, from, to }: Gap): string {
  return until - after > RESTORED_REVISIONS
    ? `the cluster was restored before ${formatTime(to)}: earlier changes may have been reverted without an entry`
    : `entries between ${formatTime(from)} and ${formatTime(to)} may be missing: no reachable server has recorded them`;
}
