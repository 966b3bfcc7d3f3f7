import { type CronJob, JOB_DEFINITION, type Job, manualRun } from "@trireme/api";
import { SUPERSEDED } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { decideCronJob } from "./decide.ts";

const time = (text: string): string => `2026-11-22T${text}Z`;
const at = (text: string): number => Date.parse(time(text));

const jobSpec = (image: string, labels = {}) => ({
  template: {
    metadata: { labels: { app: "report", ...labels } },
    spec: { terminationGracePeriodSeconds: 600, containers: [{ name: "c", image }] },
  },
});

/** Its last run began at 10:00. */
const service = (isRunning: boolean, spec = {}): CronJob => ({
  metadata: { name: "report", annotations: { [JOB_DEFINITION]: "1" } },
  spec: { schedule: "0 * * * *", concurrencyPolicy: "Forbid", jobTemplate: { spec: jobSpec("new") }, ...spec },
  status: { lastScheduleTime: time("10:00:00"), active: isRunning ? [{ name: "report-1", uid: "run" }] : [] },
});

const run = (image: string, spec = {}): Job => ({
  metadata: { name: "report-1", uid: "run" },
  spec: { ...jobSpec(image, { "job-name": "report-1" }), ...spec },
});

const ended = (job: Job): Job => ({ ...job, status: { conditions: [{ type: "Failed", status: "True" }] } });

function outcomeOf(cronJob: CronJob, jobs: Job[], now: string): string {
  const { start, status, superseded } = decideCronJob({ cronJob, jobs }, at(now));
  if (start !== undefined) return "starts";
  if (superseded.length > 0) return "stops the run";
  return status.lastScheduleTime === cronJob.status!.lastScheduleTime ? "waits" : "skips";
}

describe("a scheduled service", () => {
  const manual = { ...manualRun(service(false)), spec: jobSpec("old") };

  it.each([
    ["no run", "11:00:00", "starts", false, []],
    ["no run", "11:05:00", "starts", false, []],
    ["no run", "11:05:01", "waits", false, []],
    ["a run of its version", "11:00:00", "skips", true, [run("new")]],
    ["a run that its status lacks", "11:00:00", "skips", false, [run("new")]],
    ["a run of an old version", "10:59:59", "waits", true, [run("old")]],
    ["a run of an old version", "11:00:00", "stops the run", true, [run("old")]],
    ["a manual run of an old version", "11:00:00", "stops the run", false, [manual]],
    ["a run that is stopping", "11:00:10", "waits", true, [run("old", SUPERSEDED)]],
    ["a run that is stopping, after a rollback", "11:00:10", "waits", true, [run("new", SUPERSEDED)]],
    ["a run that has used its grace period", "11:10:05", "starts", true, [ended(run("old", SUPERSEDED))]],
    ["a run that was stopped long ago", "11:10:05", "waits", false, [ended(run("old", SUPERSEDED))]],
  ])("with %s, at %s: %s", (_, now, expected, isRunning, jobs) => {
    expect(outcomeOf(service(isRunning), jobs, now)).toBe(expected);
  });

  it.each([
    ["ends", [ended(run("new"))]],
    ["is deleted", []],
    ["becomes an old version", [run("old")]],
  ])("does not start a skipped time when its run %s", (_, jobs) => {
    const { events, status } = decideCronJob({ cronJob: service(true), jobs: [run("new")] }, at("11:00:00"));
    expect(events).toMatchObject([{ reason: "RunSkipped" }]);
    expect(outcomeOf({ ...service(true), status }, jobs, "11:00:30")).toBe("waits");
  });

  it("runs a time that summer time skips", () => {
    const spec = { schedule: "30 2 * * *", timeZone: "Europe/Berlin" };
    const cronJob = { ...service(false, spec), status: { lastScheduleTime: "2026-03-28T01:30:00Z" } };
    const now = Date.parse("2026-03-29T01:00:00Z");
    expect(decideCronJob({ cronJob, jobs: [] }, now).start?.scheduled).toBe(now);
  });
});

it("a manifest keeps the run of an old version, and starts late", () => {
  const manifest = { ...service(true), metadata: { name: "report" } };
  const outcomes = [run("old"), ended(run("old"))].map((job) => outcomeOf(manifest, [job], "11:30:00"));
  expect(outcomes).toEqual(["waits", "starts"]);
});
