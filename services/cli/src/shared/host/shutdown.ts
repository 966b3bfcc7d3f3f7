import { rmSync, writeFileSync } from "node:fs";
import { pollUntil } from "@trireme/base";
import { type Machine, processesIn, shutdownFileOf } from "@trireme/machine";

/** Default shutdown grace period of a node: twice the usual pod grace period, plus time for system pods. */
export const SHUTDOWN_SECONDS = 120;

/** Extra time beyond the grace period, for the agent to detect the request and stop the last sandboxes. */
const SLACK_MS = 15_000;
const POLL_MS = 100;

/**
 * Terminates a node's pods in priority order and resolves once all their processes have exited. The node starts no pods
 * until {@link cancelShutdown} is called.
 */
export async function shutDownPods(host: Machine, seconds: number): Promise<void> {
  writeFileSync(shutdownFileOf(host), `${seconds}\n`);
  const left = (): number => processesIn(`${host.cgroup}/pods`).size;
  await pollUntil(() => left() === 0, {
    intervalMs: POLL_MS,
    timeoutMs: seconds * 1000 + SLACK_MS,
    message: () => `${host.name}: ${left()} pod processes are still running; see ${host.dir}/log/agent.log`,
  });
}

/** Lets the node start pods again. */
export function cancelShutdown(host: Machine): void {
  rmSync(shutdownFileOf(host), { force: true });
}
