import { type Project, type ProjectRevision, RESTARTED_AT } from "@trireme/api";
import type { EventEntry, LogLine } from "@trireme/history";
import { expect, it } from "vitest";
import { notableOf } from "./events.ts";
import { readContext } from "./log-tail.ts";
import { readable } from "./log-text.ts";
import type { Workload } from "./projects.ts";
import { PERIODS, flagsOf, marksOf, parseRange, releasesIn, searchOf, spikeNear, ticksOf } from "./range.ts";

const NOW = Date.parse("2026-01-10T12:00:00Z");
const HOUR = PERIODS["1h"];

it("keeps a range of at most seven days in an address", () => {
  const night = { since: NOW - 12 * HOUR, until: NOW - 8 * HOUR };
  for (const range of ["7d", night] as const) expect(parseRange(searchOf(range))).toEqual(range);
  expect(flagsOf(night).join(" ")).toBe("--since 2026-01-10T00:00:00Z --until 2026-01-10T04:00:00Z");
  expect(parseRange(searchOf({ since: 0, until: NOW }))).toEqual({ since: NOW - PERIODS["7d"], until: NOW });
  for (const search of [{}, { since: "toString" }, searchOf({ since: NOW, until: NOW - 1 })]) {
    expect(parseRange(search)).toBe("24h");
  }
});

it("selects the highest step near a click, or the nearest of equal steps", () => {
  const times = [0, 1, 2, 3, 4].map((step) => step * HOUR);
  expect(spikeNear(times, [[9, null, 1, 5, 0]], 2 * HOUR, HOUR)).toEqual({ since: 3 * HOUR - 60_000, until: 4 * HOUR });
  expect(spikeNear(times, [[0, 0, 0, 0, 0]], 1.9 * HOUR, HOUR).until).toBe(3 * HOUR);
});

it("gives releases that are close together one tick, and one in the last step the end of the axis", () => {
  const all = [0.5, 1, 1.1, 2, 3.5, 4].map((hours, at) => ({
    revision: at,
    time: new Date(hours * HOUR).toISOString(),
  }));
  const ticks = ticksOf(all as ProjectRevision[], [HOUR, 2 * HOUR, 3 * HOUR], 200, 24);
  expect(ticks.map(({ left, releases }) => [left, releases.map(({ revision }) => revision)])).toEqual([
    [0, [1, 2]],
    [100, [3]],
    [200, [4]],
  ]);
});

it("shows scaling and failures on a timeline, but no probes of a container that starts", () => {
  const event = (seconds: number, reason: string, message = "") => ({
    time: 1000 * seconds,
    severity: ["Unhealthy", "FailedScheduling"].includes(reason) ? "Warning" : "Normal",
    reason,
    message,
    object: { uid: "pod" },
  });
  const routine = [
    event(-2, "FailedScheduling"),
    event(0, "Started"),
    event(1, "Unhealthy", "Readiness probe failed: refused"),
    event(90, "Unhealthy", "Startup probe failed: refused"),
  ];
  const notable = [
    event(-90, "FailedScheduling"),
    event(0, "SuccessfulRescale"),
    event(2, "Unhealthy", "Liveness probe failed: refused"),
    event(90, "Unhealthy", "Readiness probe failed: refused"),
    { ...event(1, "Unhealthy", "Readiness probe failed: refused"), object: { uid: "other" } },
  ];
  expect(notableOf([...routine, ...notable] as EventEntry[])).toEqual(notable);
});

it("marks the last restart of each service in the revision that ran then", () => {
  const at = (hour: number): string => `2026-01-10T0${hour}:00:00Z`;
  const workloads = Object.entries({ web: 2, worker: 2, db: 3, cache: 4 }).map(([name, hour]) => {
    const template = { metadata: { annotations: { [RESTARTED_AT]: at(hour) } } };
    return { object: { metadata: { name }, spec: { template } } } as unknown as Workload;
  });
  const revisions = [1, 3].map((hour, index) => ({ revision: index + 1, time: at(hour), commit: "a" }));
  const marks = marksOf({ workloads }, { metadata: {}, spec: {}, status: { revisions } } as Project);
  expect(marks.map(({ commit, restarted, revision, time }) => [time, revision, restarted ?? commit])).toEqual([
    [at(1), 1, "a"],
    [at(2), 1, ["web", "worker"]],
    [at(3), 2, "a"],
    [at(4), 2, ["cache"]],
  ]);
});

it("lists the releases of a range, and the last release before it", () => {
  const all = [1, 2, 3, 4].map((revision) => ({ revision, time: new Date(revision * HOUR).toISOString() }));
  const numbersIn = (since: number, until: number): number[] =>
    releasesIn(all as ProjectRevision[], { since: since * HOUR, until: until * HOUR }, NOW).map((one) => one.revision);
  expect([numbersIn(2.5, 3.5), numbersIn(0, 2), numbersIn(0, 0.5), numbersIn(5, 6)]).toEqual([[2, 3], [1, 2], [], [4]]);
});

it("lists both versions for a moment during a release", () => {
  const all = [1, 2].map((revision) => ({
    revision,
    durationSeconds: 20,
    time: new Date(revision * HOUR).toISOString(),
  }));
  const moment = 2 * HOUR + 10_000;
  expect(releasesIn(all as ProjectRevision[], { since: moment, until: moment }, NOW)).toEqual(all);
});

it("finds the lines around a line of a busy log", async () => {
  const all = Array.from({ length: 5000 }, (_, n) => ({ time: new Date(NOW + n * 10).toISOString() }) as LogLine);
  const context = await readContext(all[500]!, async ({ since, until }) => {
    const lines = all.filter(({ time }) => Date.parse(time) >= since && Date.parse(time) <= until);
    return { lines: lines.slice(-2000), truncated: lines.length > 2000, pods: [], problems: [] };
  });
  expect(context).toEqual({ before: all.slice(300, 500), after: all.slice(501, 701), problems: [] });
});

it.each([
  ['{"level":50,"time":1,"err":{"stack":"Error\\n at a"},"msg":"failed"}', "ERROR failed err={stack=Error\n at a}"],
  ['{"message":"paid","id":9007199254740993,"tags":["a",null]}', "paid id=9007199254740993 tags=[a, null]"],
  [`{"a":${"[".repeat(20_000)}${"]".repeat(20_000)}}`, "a=[[[[[[[[[…]]]]]]]]]"],
  ["{not json", "{not json"],
  ["{}", "{}"],
])("makes JSON lines readable: %#", (text, expected) => {
  expect(readable(text)).toBe(expected);
});
