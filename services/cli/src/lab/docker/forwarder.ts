/** The process on this machine that holds the tunnel. It has a lock while it runs, and exits with the container. */
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { BlockList } from "node:net";
import { writePrivateFile } from "@trireme/pki";
import { startProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { waitForLock } from "../local/choose-plan.ts";
import type { ClusterPlan } from "../local/cluster-plan.ts";
import { balancerConfigOf } from "../local/processes.ts";
import { tryLock } from "../local/state.ts";
import { requireApiPorts } from "../local/up.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { GUEST, containerOf } from "./container.ts";
import { type PortMap, Tunnel, listeningPortOf } from "./tunnel.ts";

const START_MS = 60_000;

const lockOf = (plan: ClusterPlan): string => `forwarder-${containerOf(plan)}`;
const proxyFileOf = (plan: ClusterPlan): string => `${plan.dir}/run/proxy-url`;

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
  const tunnel = openTunnel(containerOf(plan), plan.name, (code) => process.exit(code ?? 1));
  for (const port of [plan.shape.httpsPort, plan.shape.grpcPort]) await tunnel.listen([port], () => port);
  await serveProxy(tunnel, plan);
  await tunnel.follow((ports) => {
    writePorts(plan, ports);
    notifyParent("ready");
  });
}

/** Starts the container's end of a tunnel, below the command `wrapper`. */
export function openTunnel(
  container: string,
  cluster: string,
  onExit: (code: number | null) => void,
  wrapper: readonly string[] = [],
): Tunnel {
  const args = ["exec", "--interactive", container, ...wrapper, ...GUEST, "tunnel", cluster];
  const child = startProgram(["docker", ...args], { stdio: ["pipe", "pipe", "inherit"] }).on("exit", onExit);
  return new Tunnel(child.stdout, child.stdin);
}

export function writePorts(plan: ClusterPlan, ports: PortMap): void {
  writePrivateFile(balancerConfigOf(plan).nodePortsFile, `${JSON.stringify(ports)}\n`);
}

/** Sends a message, unless the parent has exited. */
export function notifyParent(message: string | object): void {
  process.send?.(message, undefined, {}, () => undefined);
}

/** Serves an HTTP proxy to the cluster's hosts, for Prometheus. */
export async function serveProxy(tunnel: Tunnel, plan: ClusterPlan): Promise<void> {
  const hosts = new BlockList();
  hosts.addSubnet(plan.fabric.gateway, plan.fabric.prefixLength);
  writePrivateFile(proxyFileOf(plan), `http://127.0.0.1:${listeningPortOf(await tunnel.proxy(hosts))}`);
}

/** Returns the URL of the running forwarder's proxy. */
export const readProxyUrl = (plan: ClusterPlan): string => readFileSync(proxyFileOf(plan), "utf8");
