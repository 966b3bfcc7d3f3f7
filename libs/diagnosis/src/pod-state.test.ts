import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { classifyPod, deadlinesAt } from "./pod-state.ts";

const at = (seconds: number): string => new Date(seconds * 1000).toISOString();
const running = { running: { startedAt: at(0) } };
const crash = (reason = "Error") => ({ terminated: { exitCode: 1, reason, startedAt: at(-3), finishedAt: at(-1) } });

it.each([
  ["is ready", { ready: true, state: running }, 0, "serving"],
  ["is not ready yet", { state: running }, 179, "starting Probing"],
  ["is not ready in time", { state: running }, 180, "failing Probing"],
  ["is no longer ready", { state: { running: { startedAt: at(-60) } } }, 0, "failing Unhealthy"],
  ["has no image", { state: { waiting: { reason: "ErrImagePull" } } }, 0, "failing NoImage"],
  ["exits once", { state: crash() }, 0, "starting Restarting"],
  ["exits again", { state: crash(), restartCount: 1 }, 0, "failing CrashLoop"],
  ["ends with its node", { state: crash("Unknown"), restartCount: 1 }, 0, "starting Restarting"],
  ["is between crashes", { ready: true, state: running, lastState: crash(), restartCount: 2 }, 5, "failing CrashLoop"],
  ["has recovered", { ready: true, state: running, lastState: crash(), restartCount: 2 }, 14, "serving"],
])("a container that %s", (_, container, seconds, expected) => {
  const conditions = [{ type: "Ready", status: "ready" in container ? "True" : "False", lastTransitionTime: at(0) }];
  const status = { phase: "Running", conditions, containerStatuses: [{ name: "c", restartCount: 0, ...container }] };
  const pod = { metadata: { name: "web" }, spec: { containers: [] }, status } as unknown as Pod;
  const { state, reason } = classifyPod(pod, deadlinesAt(seconds * 1000));
  expect([state, reason].join(" ").trim()).toBe(expected);
});
