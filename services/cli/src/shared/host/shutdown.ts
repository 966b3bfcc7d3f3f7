import { existsSync, rmSync, writeFileSync } from "node:fs";
import { TriremeError, pollUntil } from "@trireme/base";
import { type Machine, processesIn, readLivePid, shutdownDoneFileOf, shutdownFileOf } from "@trireme/machine";

/** Default shutdown grace period of a node: twice the usual pod grace period, plus time for system pods. */
export const SHUTDOWN_SECONDS = 120;

/** Extra time beyond the grace period, for the agent to detect the request and stop the last sandboxes. */
const SLACK_MS = 15_000;
const POLL_MS = 100;

/**
 * Lets a node hand over its volumes and terminate its pods in priority order. Resolves once the agent is done, and all
 * processes of the pods have exited. The node starts no pods until {@link cancelShutdown} is called.
 */
export async function shutDownPods(host: Machine, seconds: number): Promise<void> {
  const doneFile = shutdownDoneFileOf(shutdownFileOf(host));
  rmSync(doneFile, { force: true });
  writeFileSync(shutdownFileOf(host), `${seconds}\n`);
  const left = (): number => processesIn(`${host.cgroup}/pods`).size;
  const isAgentDone = (): boolean => existsSync(doneFile) || readLivePid(`${host.dir}/run/agent.pid`) === undefined;
  await pollUntil(() => isAgentDone() && left() === 0, { intervalMs: POLL_MS, timeoutMs: seconds * 1000 + SLACK_MS });
  if (left() === 0) return;
  const message = `${host.name}: ${left()} pod processes are still running; see ${host.dir}/log/agent.log`;
  throw new TriremeError("Timeout", message);
}

/** Lets the node start pods again. */
export function cancelShutdown(host: Machine): void {
  rmSync(shutdownFileOf(host), { force: true });
}
