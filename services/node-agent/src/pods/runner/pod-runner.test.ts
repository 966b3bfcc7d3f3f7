import { ManualClock } from "@trireme/base";
import { expect, it } from "vitest";
import { PodRunner, type PodRunnerOptions } from "./pod-runner.ts";

type Arguments = Parameters<PodRunner["run"]>;

it("releases the address, the mounts and the cgroup of a pod that has ended", async () => {
  const calls: string[] = [];
  const runner = new PodRunner({
    sandboxes: { stop: (id: string) => calls.push(`sandbox ${id}`) },
    volumes: { release: ({ uid }: { uid: string }) => calls.push(`mounts ${uid}`) },
    cgroups: { remove: (uid: string) => calls.push(`cgroup ${uid}`) },
    starts: { renew: () => undefined, release: () => undefined },
    metrics: { podStep: () => undefined },
    clock: new ManualClock(),
  } as unknown as PodRunnerOptions);
  const facts = { runtime: { uid: "u", sandboxes: [{ id: "s" }] } } as unknown as Arguments[1];
  const actor = { send: ({ type }: { type: string }) => calls.push(type) } as unknown as Arguments[2];
  await runner.run({ type: "release" }, facts, actor);
  expect(calls).toEqual(["sandbox s", "mounts u", "cgroup u", "done"]);
});

it.each([
  ["a new pod", [], true],
  ["a pod after a power cut", [{ ready: false }], true],
  ["a running pod after a restart of the agent", [{ ready: true }], false],
])("queues the start of %s with the sandboxes %j: %s", async (_, sandboxes, expected) => {
  let isQueued = false;
  const runner = new PodRunner({
    admission: { admit: () => undefined },
    volumes: { prepare: () => undefined },
    starts: { acquire: () => (isQueued = true), renew: () => undefined },
    metrics: { podStep: () => undefined },
    clock: new ManualClock(),
  } as unknown as PodRunnerOptions);
  await runner.run({ type: "prepare" }, { runtime: { sandboxes } } as unknown as Arguments[1], { send: () => true });
  expect(isQueued).toBe(expected);
});

it("keeps the slot of a pod that removes the sandbox of an earlier power cut", async () => {
  const calls: string[] = [];
  const runner = new PodRunner({
    sandboxes: { remove: () => undefined },
    starts: { renew: (_: string, activity: string) => calls.push(activity), release: () => calls.push("release") },
    metrics: { podStep: () => undefined },
    clock: new ManualClock(),
  } as unknown as PodRunnerOptions);
  await runner.run({ type: "removeSandbox", id: "s" }, { runtime: {} } as unknown as Arguments[1], {
    send: () => true,
  });
  expect(calls).toEqual(["inRuntime"]);
});
