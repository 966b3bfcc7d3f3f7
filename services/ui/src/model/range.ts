/** The range of time that charts, logs and timelines share. Times are milliseconds since the epoch. */
import type { Project, ProjectRevision } from "@trireme/api";
import { pastRestarts } from "@trireme/health";
import type { ProjectView } from "./projects.ts";

/** Periods in the notation of `--since`, and their lengths in milliseconds. */
export const PERIODS = { "15m": 900_000, "1h": 3_600_000, "6h": 21_600_000, "24h": 86_400_000, "7d": 604_800_000 };
export type Period = keyof typeof PERIODS;

export interface Bounds {
  readonly since: number;
  readonly until: number;
}

/** A period ends now, and moves with the clock. */
export type Range = Period | Bounds;

const DEFAULT_PERIOD = "24h";

type RangeSearch = Partial<Record<keyof Bounds, string>>;

/** Reads the parameters of an address. Shortens a range to its last seven days, and ignores an invalid range. */
export function parseRange({ since = "", until = "" }: RangeSearch): Range {
  if (Object.hasOwn(PERIODS, since)) return since as Period;
  const end = Date.parse(until);
  const start = Math.max(Date.parse(since), end - PERIODS["7d"]);
  return start >= 0 && start < end ? { since: start, until: end } : DEFAULT_PERIOD;
}

/** Returns the parameters of an address, which are also the options of `tri logs`. */
export function searchOf(range: Range): RangeSearch {
  if (typeof range === "string") return { since: range };
  const format = (time: number): string => new Date(time).toISOString().replace(".000", "");
  return { since: format(range.since), until: format(range.until) };
}

export function flagsOf(range: Range): string[] {
  return Object.entries(searchOf(range)).flatMap(([name, value]) => [`--${name}`, value]);
}

/** A period has no `until`, since the clock of the browser may be behind those of the nodes. */
export function boundsOf(range: Range, now: number): { readonly since: number; readonly until?: number } {
  return typeof range === "string" ? { since: now - PERIODS[range] } : range;
}

/** A rate is the mean of the time before its sample, so its cause may precede its step. */
const SAMPLE_LAG_MS = 60_000;

/** Returns the time of the highest step within `toleranceMs` of a click. A spike may be narrower than a pixel. */
export function spikeNear(
  times: readonly number[],
  series: readonly (readonly (number | null)[])[],
  clicked: number,
  toleranceMs: number,
): Bounds {
  const stepMs = times[1]! - times[0]!;
  const [highest] = times
    .map((time, at) => ({ time, height: Math.max(...series.map((values) => values[at] ?? 0)) }))
    .filter(({ time }) => Math.abs(time - clicked) <= Math.max(toleranceMs, stepMs / 2))
    .toSorted((a, b) => b.height - a.height || Math.abs(a.time - clicked) - Math.abs(b.time - clicked));
  const time = highest?.time ?? Math.round(clicked);
  return { since: time - SAMPLE_LAG_MS, until: time + stepMs };
}

/** A release, or a restart of some services of its revision. */
export interface Mark extends ProjectRevision {
  readonly restarted?: readonly string[];
}

/** Returns the releases of a project and the last restart of each service, oldest first. */
export function marksOf({ workloads }: Pick<ProjectView, "workloads">, record: Project | undefined): Mark[] {
  const revisions = record?.status?.revisions ?? [];
  const objects = workloads.map(({ object }) => object);
  const restarts = record ? pastRestarts(record, objects, Infinity) : [];
  return revisions.flatMap((release, index) => {
    const { cause, digest, revision, secretName } = release;
    const next = revisions[index + 1];
    const own = restarts.filter(({ time }) => time > release.time && (next === undefined || time < next.time));
    const marks = own.map(({ names, ...restart }) => {
      return { ...restart, cause, digest, revision, secretName, restarted: names };
    });
    return [release, ...marks];
  });
}

/** Returns the releases whose pods ran in a range, oldest first. Old pods run until the next release has ended. */
export function releasesIn(all: readonly ProjectRevision[], range: Range, now: number): ProjectRevision[] {
  const { since, until = Infinity } = boundsOf(range, now);
  const begun = all.filter(({ time }) => Date.parse(time) <= until);
  const previous = begun.findLastIndex(
    ({ durationSeconds = 0, time }) => Date.parse(time) + 1000 * durationSeconds <= since,
  );
  return begun.slice(Math.max(0, previous));
}

/** Returns the time in which releases ran, with a minute on each side. */
export function around(releases: readonly ProjectRevision[]): Bounds {
  const { time, durationSeconds = 0 } = releases.at(-1)!;
  return { since: Date.parse(releases[0]!.time) - 60_000, until: Date.parse(time) + 1000 * durationSeconds + 60_000 };
}

/** Places releases on an axis of `widthPx`. A release within `gapPx` of a tick shares that tick. */
export function ticksOf(all: readonly ProjectRevision[], times: readonly number[], widthPx: number, gapPx: number) {
  const [first = 0, second = 0] = times;
  const last = times.at(-1) ?? 0;
  const ticks: { left: number; releases: ProjectRevision[] }[] = [];
  for (const release of all) {
    const time = Date.parse(release.time);
    // The last time is the start of a step.
    if (time < first || time >= last + (second - first)) continue;
    const left = widthPx * Math.min(1, (time - first) / (last - first));
    const previous = ticks.at(-1);
    if (previous !== undefined && left - previous.left < gapPx) previous.releases.push(release);
    else ticks.push({ left, releases: [release] });
  }
  return ticks;
}
