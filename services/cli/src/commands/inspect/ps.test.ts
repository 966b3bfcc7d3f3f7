import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { describePodStatus, withoutPast } from "./ps.ts";

it("lists a failed run of a schedule only until the next run, and a failed task always", () => {
  const pods = [
    ["report-29000001", "Failed"],
    ["mail-29000001", "Failed"],
    ["migrate", "Failed"],
    ["report-29000002", "Succeeded"],
    ["seed", "Running"],
  ].map(([name, phase], second) => ({
    metadata: { name, labels: { "job-name": name }, creationTimestamp: `2026-01-01T00:00:0${second}Z` },
    status: { phase },
  }));
  const listed = withoutPast(pods as unknown as Pod[]).map(({ metadata }) => metadata.name);
  expect(listed).toEqual(["mail-29000001", "migrate", "seed"]);
});

it("says that a pod at a scheduling gate waits", () => {
  const status = {
    phase: "Pending",
    conditions: [{ type: "PodScheduled", status: "False", reason: "SchedulingGated" }],
  };
  expect(describePodStatus({ metadata: { name: "web" }, spec: { containers: [] }, status })).toBe("Waiting");
});
