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
    starts: { release: () => undefined },
    metrics: { podStep: () => undefined },
    clock: new ManualClock(),
  } as unknown as PodRunnerOptions);
  const facts = { runtime: { uid: "u", sandboxes: [{ id: "s" }] } } as unknown as Arguments[1];
  const actor = { send: ({ type }: { type: string }) => calls.push(type) } as unknown as Arguments[2];
  await runner.run({ type: "release" }, facts, actor);
  expect(calls).toEqual(["sandbox s", "mounts u", "cgroup u", "done"]);
});
