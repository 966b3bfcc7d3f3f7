import { type Pod, WARM_UP_SECONDS } from "@trireme/api";
import { expect, it } from "vitest";
import { classifyPod, deadlinesAt } from "./pod-state.ts";

const at = (seconds: number): string => new Date(seconds * 1000).toISOString();
const running = { running: { startedAt: at(0) } };
const crash = (reason = "Error") => ({ terminated: { exitCode: 1, reason, startedAt: at(-3), finishedAt: at(-1) } });
const done = (seconds: number) => ({ terminated: { exitCode: 0, startedAt: at(-seconds), finishedAt: at(0) } });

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
  ["ends on purpose", { state: done(30), restartCount: 9 }, 0, "starting Restarting"],
  ["has ended on purpose", { ready: true, state: running, lastState: done(30), restartCount: 9 }, 5, "serving"],
  ["has a port, and keeps ending", { name: "server", state: done(30), restartCount: 1 }, 0, "failing CrashLoop"],
  ["keeps ending at once", { state: done(1), restartCount: 9 }, 0, "failing CrashLoop"],
  ["has recovered", { ready: true, state: running, lastState: crash(), restartCount: 2 }, 14, "serving"],
])("a container that %s", (_, container, seconds, expected) => {
  const conditions = [{ type: "Ready", status: "ready" in container ? "True" : "False", lastTransitionTime: at(0) }];
  const status = { phase: "Running", conditions, containerStatuses: [{ name: "c", restartCount: 0, ...container }] };
  const pod = {
    metadata: { name: "web", annotations: { [WARM_UP_SECONDS]: "6" } },
    spec: { containers: [{ name: "server", ports: [{ containerPort: 3000 }] }] },
    status,
  } as unknown as Pod;
  const { state, reason } = classifyPod(pod, deadlinesAt(seconds * 1000));
  expect([state, reason].join(" ").trim()).toBe(expected);
});
