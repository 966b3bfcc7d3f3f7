import { type CronJob, STOPPED } from "@trireme/api";
import { expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { convert, describeNextRuns } from "../index.ts";

const NOW = Date.parse("2026-01-01T12:25:00Z");

function service(keys: string, image = "a"): CronJob {
  const file = `services: {report: {image: ${image}, x-trireme: {${keys}}}}`;
  return convert(projectOf(file), { target: "trireme" }).objects.find(({ kind }) => kind === "CronJob") as CronJob;
}

const textsOf = (after: CronJob, before?: CronJob): string[] =>
  describeNextRuns([{ before, after }], NOW).map(({ subject, text }) => `${subject}: ${text}`);

it.each([
  ["schedule: 0 3 * * *", "next run 2026-01-02 03:00 UTC"],
  ["schedule: 0 14 * * *, timezone: Europe/Berlin", "next run 2026-01-01 14:00 Europe/Berlin"],
  ["schedule: 30 2 29 3 *, timezone: Europe/Berlin", "next run 2026-03-29 03:00 Europe/Berlin"],
  ["schedule: '@every 90s'", "next run 2026-01-01 12:26:30 UTC"],
  ["schedule: 0 0 31 2 *", "no next run"],
])("a new service with %s has the line: %s", (keys, expected) => {
  expect(textsOf(service(keys))).toEqual([`report: ${expected}`]);
});

it.each([
  ["schedule: '@reboot'", /x-trireme\.schedule: .*@reboot/],
  ["schedule: 0 3 * * *, timezone: Berlin", 'x-trireme.timezone: invalid value "Berlin"'],
])("refuses %s at its key", (keys, message) => {
  expect(() => service(keys)).toThrow(message);
});

it("announces no run of a service without replicas", () => {
  expect(textsOf(service("schedule: 0 3 * * *", "a, scale: 0"))).toEqual(["report: no next run"]);
});

it("stores the weekday 7 in the form that Kubernetes accepts", () => {
  const sunday = service("schedule: 0 3 * * 7");
  expect([sunday.spec.schedule, ...textsOf(sunday)]).toEqual(["0 3 * * 0", "report: next run 2026-01-04 03:00 UTC"]);
});

it("an interval continues from the last run, unless the release starts the service", () => {
  const live = { ...service("schedule: '@every 10m'"), status: { lastScheduleTime: "2026-01-01T12:00:00Z" } };
  expect(textsOf(live)).toEqual(["report: next run 2026-01-01 12:30 UTC"]);
  live.spec.suspend = true;
  expect(textsOf(live)).toEqual(["report: no next run"]);
  live.metadata.annotations![STOPPED] = "1";
  expect(textsOf(live)).toEqual(["report: next run 2026-01-01 12:35 UTC"]);
});

it("announces the end of a run only if there is one, and the version changes", () => {
  const idle = service("schedule: '@daily'");
  const running = { ...idle, status: { active: [{ name: "report-1" }] } };
  const corrected = service("schedule: '@daily'", "b");
  const plans = [
    textsOf(corrected, running),
    textsOf(corrected, idle),
    textsOf(service("schedule: '@hourly'"), running),
  ];
  expect(plans.map(([text]) => text!.endsWith("is stopped"))).toEqual([true, false, false]);
});
