/** The process on this machine that holds the tunnel. It has a lock while it runs, and exits with the container. */
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { writePrivateFile } from "@trireme/pki";
import { startProgram } from "@trireme/system";
import { cliError } from "../errors/problem.ts";
import { waitForLock } from "../local/choose-plan.ts";
import type { ClusterPlan } from "../local/cluster-plan.ts";
import { balancerConfigOf } from "../local/processes.ts";
import { tryLock } from "../local/state.ts";
import { requireApiPorts } from "../local/up.ts";
import { findPrograms } from "../machine/programs.ts";
import { GUEST, containerOf } from "./container.ts";
import { Tunnel } from "./tunnel.ts";

const START_MS = 60_000;

const lockOf = (plan: ClusterPlan): string => `forwarder-${containerOf(plan)}`;

export async function isForwarding(plan: ClusterPlan): Promise<boolean> {
  const release = await tryLock(lockOf(plan));
  release?.();
  return release === undefined;
}

/** Waits until the forwarder of a container that has stopped has released its ports. */
export async function waitForForwarderExit(plan: ClusterPlan): Promise<void> {
  (await waitForLock(lockOf(plan)))();
}

/** Starts the forwarder unless it runs, and waits until it listens. */
export async function ensureForwarder(plan: ClusterPlan): Promise<void> {
  if (await isForwarding(plan)) return;
  await requireApiPorts(plan);
  const { node, bundles } = findPrograms();
  const logFile = `${plan.dir}/forwarder.log`;
  const log = openSync(logFile, "w", 0o600);
  const args = [`${bundles}/docker.mjs`, "forward", plan.name];
  const child = startProgram([node, ...args], { detached: true, cwd: "/", stdio: ["ignore", log, log, "ipc"] });
  closeSync(log);
  const timer = setTimeout(() => child.kill("SIGKILL"), START_MS);
  const [result] = await Promise.race([once(child, "message"), once(child, "exit")]);
  clearTimeout(timer);
  if (result !== "ready") throw cliError("program-failed", `the port forwarder did not start; see ${logFile}`);
}

/** Runs the forwarder. */
export async function forward(plan: ClusterPlan): Promise<void> {
  await waitForLock(lockOf(plan));
  const args = ["exec", "--interactive", containerOf(plan), ...GUEST, "tunnel", plan.name];
  const child = startProgram(["docker", ...args], { stdio: ["pipe", "pipe", "inherit"] });
  child.on("exit", (code) => process.exit(code ?? 1));
  const tunnel = new Tunnel(child.stdout, child.stdin);
  for (const port of [plan.shape.httpsPort, plan.shape.grpcPort]) await tunnel.listen([port], () => port);
  await tunnel.follow((ports) => {
    writePrivateFile(balancerConfigOf(plan).nodePortsFile, `${JSON.stringify(ports)}\n`);
    // Sending fails once `tri up` has exited.
    process.send?.("ready", undefined, {}, () => undefined);
  });
}
