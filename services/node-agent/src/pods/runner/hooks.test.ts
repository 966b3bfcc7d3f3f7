import type { LifecycleHandler, Pod } from "@trireme/api";
import { WARM_UP_SECONDS, commandWithUsers } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, vi } from "vitest";
import type { ContainerFact } from "../../model/facts.ts";
import { LifecycleHooks, type LifecycleHooksOptions } from "./hooks.ts";

const warn = vi.fn<typeof silentLogger.warn>();

/** Runs a preStop hook with a grace period of 30 s. Each step takes 10 s, and the step `false` fails. */
const stop = (...lines: string[]) =>
  stopWith({ exec: { command: commandWithUsers(lines.map((line) => ({ user: "", line }))) } });

/** The pod has no address. */
async function stopWith(preStop: LifecycleHandler) {
  const pod: Pod = {
    metadata: { name: "web", namespace: "shop", annotations: { [WARM_UP_SECONDS]: "6" } },
    spec: { enableServiceLinks: false, containers: [{ name: "web", lifecycle: { preStop } }] },
  };
  const steps: string[] = [];
  const warnings: string[] = [];
  const execSync = async (_: string, args: string[], seconds: number) => {
    steps.push(`${args.at(-1)} within ${seconds} s`);
    return { exitCode: Number(args.at(-1) === "false"), stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
  };
  const hooks = new LifecycleHooks({
    cri: { execSync },
    index: { readContainer: async () => ({ state: "running" }) },
    events: { warning: (_: Pod, reason: string) => warnings.push(reason) },
    clock: { monotonic: () => steps.length * 10_000 },
    log: { ...silentLogger, warn },
  } as unknown as LifecycleHooksOptions);
  await hooks.preStop(pod, { name: "web", id: "c" } as ContainerFact, "", 30);
  return { steps, warnings };
}

it("runs all steps of a hook within one grace period", async () => {
  expect(await stop("flush", "save")).toEqual({ steps: ["flush within 30 s", "save within 20 s"], warnings: [] });
});

it("reports a step that fails, and runs no later one", async () => {
  expect(await stop("false", "save")).toEqual({ steps: ["false within 30 s"], warnings: ["FailedPreStopHook"] });
});

it("starts no step after the grace period", async () => {
  expect((await stop("a", "b", "c", "d", "e")).steps).toHaveLength(3);
});

it.each(["httpGet", "tcpSocket"])("does not send the %s of a pod without an address to the node", async (kind) => {
  await stopWith({ [kind]: { port: 1 } });
  expect(warn.mock.lastCall?.[1]).toMatchObject({ err: { message: "the pod has no IP address" } });
});
