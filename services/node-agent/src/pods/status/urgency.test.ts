import type { PodStatus } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { maxDelayMs } from "./urgency.ts";

const status = (phase: string, ready: "True" | "False", reason?: string): PodStatus => ({
  phase,
  conditions: [{ type: "Ready", status: ready }],
  containerStatuses: [
    {
      name: "c",
      ready: ready === "True",
      restartCount: 0,
      image: "",
      imageID: "",
      state: reason === undefined ? { running: {} } : { waiting: { reason } },
    },
  ],
});

describe("maxDelayMs", () => {
  it.each<[string, PodStatus | undefined, PodStatus, boolean]>([
    ["first status: delayed", undefined, status("Pending", "False", "ContainerCreating"), true],
    [
      "new address: delayed",
      status("Pending", "False", "ContainerCreating"),
      status("Pending", "False", "PodInitializing"),
      true,
    ],
    ["running but not ready: delayed", status("Pending", "False"), status("Running", "False"), true],
    ["ready: now", status("Running", "False"), status("Running", "True"), false],
    ["unready: now", status("Running", "True"), status("Running", "False"), false],
    ["ready at once: now", status("Pending", "False"), status("Running", "True"), false],
    ["terminal phase: now", status("Running", "False"), status("Failed", "False"), false],
    ["problem: now", status("Pending", "False"), status("Pending", "False", "ErrImagePull"), false],
    ["problem resolved: now", status("Running", "False", "CrashLoopBackOff"), status("Running", "False"), false],
  ])("%s", (_, written, next, waits) => {
    expect(maxDelayMs(written, next, false) > 0).toBe(waits);
    expect(maxDelayMs(written, next, true)).toBeGreaterThan(1000);
  });
});

it("delays longer while many pods start, but less for an address, and never for readiness", () => {
  const creating = status("Pending", "False", "ContainerCreating");
  const next = [creating, { ...creating, podIP: "10.244.0.2" }, status("Running", "True")];
  expect(next.map((one) => maxDelayMs(undefined, one, false, 100))).toEqual([7500, 3000, 0]);
});

it("reports the address of a pod with init containers soon, also in a burst", () => {
  const written = status("Pending", "False", "PodInitializing");
  const next = { ...written, podIP: "10.244.0.2", initContainerStatuses: written.containerStatuses! };
  expect(maxDelayMs(written, next, false, 100)).toBe(200);
});
