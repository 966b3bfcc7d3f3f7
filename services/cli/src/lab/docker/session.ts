/** The process that owns a cluster of libs/testcontainers. It outlives the test's process in order to clean up. */
import { once } from "node:events";
import { rmSync } from "node:fs";
import type { Server } from "node:net";
import { pollUntil } from "@trireme/base";
import { listenOnPair, runProgram, startProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { reportFailure } from "../../shared/errors/report.ts";
import { isOffline } from "../local/choose-plan.ts";
import { type ClusterShape, kubeconfigPath, planCluster } from "../local/cluster-plan.ts";
import { balancerConfigOf } from "../local/processes.ts";
import { STATE_ROOT, tryLock } from "../local/state.ts";
import { createProgress } from "../../shared/progress.ts";
import { GUEST, INSIDE, docker } from "./container.ts";
import { startInContainer } from "./driver.ts";
import { notifyParent, openTunnel, serveProxy, writePorts } from "./forwarder.ts";
import { ensureImage } from "./image.ts";
import { type Tunnel, listeningPortOf } from "./tunnel.ts";

/** The argument of the action `session` of main.ts. */
export interface SessionRequest extends Pick<ClusterShape, "servers" | "nodes" | "offline" | "diskBytes"> {
  readonly container: string;
  /** A file in the container. The container runs while it is locked. */
  readonly lock: string;
  /** The folder that receives the logs. */
  readonly logs: string;
  /** The temporary folder with the cluster's credentials. */
  readonly temporary: string;
}

const CLUSTER = "local";
const BUILD_MS = 1_800_000;
const SAVE_MS = 60_000;

/** Writes an archive of the logs. The API may be down, and the logs may grow meanwhile. */
const COLLECT = `cd ${INSIDE.state}/${CLUSTER} || exit
  timeout 8 tri status >status.txt 2>&1 &
  timeout 8 tri events -A >events.txt 2>&1
  wait
  tar -c status.txt events.txt $(ls -d log hosts/*/log hosts/*/pods 2>/dev/null)`;

/** Builds the image unless it exists. Tests that start together wait for one build. */
export async function sharedImage(repository: string): Promise<string> {
  const message = "timed out waiting for another process that builds the image";
  await pollUntil(() => tryLock("test-image"), { intervalMs: 100, timeoutMs: BUILD_MS, message });
  return ensureImage(repository, createProgress());
}

/**
 * Starts a cluster in a container, and forwards its ports until the parent disconnects or exits. Then saves the logs,
 * and removes the credentials and the container. Once the cluster is ready, the parent receives the paths of its files.
 */
export async function runSession(request: SessionRequest): Promise<void> {
  try {
    if (process.connected) await Promise.race([once(process, "disconnect"), serve(request)]);
  } finally {
    await resumeDisks(request).catch((thrown: unknown) => reportFailure(thrown, "resuming the disks"));
    await saveLogs(request).catch((thrown: unknown) => reportFailure(thrown, "saving the logs"));
    rmSync(request.temporary, { recursive: true, force: true });
    await docker("rm", "--force", "--volumes", request.container);
  }
}

/** Rejects if the start fails or the container ends, and never resolves. */
function serve(request: SessionRequest): Promise<never> {
  return new Promise((_, reject) => {
    const onExit = (): void => reject(cliError("unavailable", "the container of the cluster has stopped"));
    start(request, openTunnel(request.container, CLUSTER, onExit, ["flock", request.lock]), reject).catch(reject);
  });
}

async function start(request: SessionRequest, tunnel: Tunnel, fail: (error: unknown) => void): Promise<void> {
  const { container, servers, nodes, diskBytes } = request;
  const offline = isOffline(request, process.env.TRIREME_OFFLINE) || undefined;
  const httpsPort = await listenForApi(tunnel);
  const ports = { httpsPort, grpcPort: httpsPort + 1 };
  const shape = { name: CLUSTER, container, index: 1, servers, nodes, diskBytes, offline, ...ports };
  const draft = planCluster(shape, STATE_ROOT);
  // The tunnel must run first: start.sh moves all processes to another cgroup, and would miss one that is starting.
  await new Promise((resolve) => {
    tunnel
      .follow(
        (published) => resolve(writePorts(draft, published)),
        () => [0],
      )
      .catch(fail);
  });
  const plan = await startInContainer(draft, createProgress());
  await serveProxy(tunnel, plan);
  notifyParent({ kubeconfig: kubeconfigPath(plan), portsFile: balancerConfigOf(plan).nodePortsFile });
}

/** Listens on two adjacent ports that lead to the same ones in the container, and returns the first. */
async function listenForApi(tunnel: Tunnel): Promise<number> {
  const [https] = await listenOnPair(async (port) => {
    const server: Server = await tunnel.listen([port], () => listeningPortOf(server));
    return server;
  });
  return listeningPortOf(https);
}

/** Docker cannot remove a container whose processes wait for a stalled disk. */
async function resumeDisks({ container, diskBytes }: SessionRequest): Promise<void> {
  if (diskBytes !== undefined) await docker("exec", container, ...GUEST, "resume", CLUSTER);
}

async function saveLogs({ container, logs }: SessionRequest): Promise<void> {
  const source = startProgram(["docker", "exec", container, "sh", "-c", COLLECT], {
    stdio: ["ignore", "pipe", "inherit"],
    timeout: SAVE_MS,
  });
  await runProgram(["tar", "-x", "-f", "-", "-C", logs], { input: source.stdout });
}
