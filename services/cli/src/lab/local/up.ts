import { existsSync } from "node:fs";
import { availableParallelism } from "node:os";
import {
  type Programs,
  createCgroup,
  enterCgroup,
  preloadKernelModules,
  readHostFile,
  sandboxObstacle,
} from "@trireme/machine";
import { readRoutes } from "../../shared/addresses/ranges.ts";
import { requiredPorts } from "../../shared/doctor/facts.ts";
import { requirePorts, requirePrograms, requireSpace } from "../../shared/doctor/preflight.ts";
import { builtinImages, loadImages } from "../../shared/host/images.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { type Progress, partsOf } from "../../shared/progress.ts";
import { ensureBuilt } from "../../checkout/checkout.ts";
import { installPrograms } from "../../checkout/install.ts";
import { CLUSTER_PROGRAMS } from "../../checkout/packages.ts";
import { type UpOptions, choosePlan, isOffline } from "./choose-plan.ts";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";
import { shareCredentials } from "./docker-credentials.ts";
import { hasNats, provideNats } from "./drivers/loopback.ts";
import { clearMarks, clearVolatileState, reportStores, startKilledHosts } from "./hosts.ts";
import { endFaults } from "./host-faults.ts";
import { createIdentities } from "./identities.ts";
import { copyImageStore } from "./image-store.ts";
import { joinHosts } from "./joining.ts";
import { hostPid, keeperPid, localCgroup, refreshProxies, startProcesses } from "./keeper.ts";
import { createNetwork } from "./network/network.ts";
import { waitForApi, waitForNodes } from "./readiness.ts";
import { STATE_ROOT, findCluster } from "./state.ts";
import { overlapWarnings } from "./network/subnet.ts";
import { applyUplink, readUplink, requireUplink, waitForUplink } from "./network/uplink.ts";

/** Creates and starts the missing parts of a local cluster, and waits until it is ready. */
export async function up(options: UpOptions, whole: Progress): Promise<ClusterPlan> {
  const progress = partsOf("starting the cluster", whole);
  rejectOldCluster(`${STATE_ROOT}/${options.cluster}`);
  const existing = findCluster(options.cluster);
  const found = existing?.shape;
  requireSpace(`${STATE_ROOT}/${options.cluster}`);
  if ((found ?? options).driver === "loopback") return upOnLoopback(options, progress);
  const isOnline = !isOffline(options, process.env.TRIREME_OFFLINE, found);
  await installPrograms(isOnline ? [...CLUSTER_PROGRAMS, "slirp4netns"] : CLUSTER_PROGRAMS, whole);
  // Debian's essential packages have the other programs that such disks need.
  if ((found?.diskBytes ?? options.diskSize) !== undefined) await installPrograms(["mkfs.ext4"], whole);
  // This starts each program, and a running cluster has passed it.
  if (existing === undefined || keeperPid(existing) === undefined) requirePrograms(undefined);
  if (isOnline) requireUplink();
  ensureBuilt("images");
  const programs = findPrograms();
  const plan = await choosePlan(options);
  for (const warning of overlapWarnings(plan, await readRoutes())) progress.note(warning);
  const obstacle = sandboxObstacle(programs);
  if (obstacle !== undefined) progress.note(`warning: all processes run as root, without a sandbox: ${obstacle}`);
  enterClusterCgroup(plan);
  await preloadKernelModules({ isolated: true });
  const isNew = await resetHosts(plan);
  const [withImages] = await Promise.all([
    prepareNodes(plan, isNew, programs, progress),
    progress.step("identities", () => createIdentities(plan)),
  ]);
  if (!isNew && (await refreshProxies(plan, programs))) {
    progress.note("the proxy variables have changed: restarted containerd");
  }
  await startProcesses(plan, programs);
  const withoutImages = plan.nodes.filter((node) => !withImages.includes(node));
  await Promise.all([
    loadBuiltinImages(withoutImages, progress),
    joinAndWait(plan, isNew, programs, progress),
    progress.step("registry credentials", () => shareCredentials(plan, progress.note)),
  ]);
  await reportUplink(plan, options, progress);
  return plan;
}

async function upOnLoopback(options: UpOptions, progress: Progress): Promise<ClusterPlan> {
  await provideNats(progress);
  const plan = await choosePlan(options);
  if (plan.shape.offline)
    progress.note("warning: the driver loopback cannot be offline: servers still call webhooks and issuers");
  const ports = requiredPorts("server").filter(([, purpose]) => hasNats() || !purpose.startsWith("NATS"));
  for (const host of plan.servers) {
    if (hostPid(host, "store") === undefined) await requirePorts(host.dir, ports, host.address);
  }
  const isNew = await resetHosts(plan);
  await progress.step("identities", () => createIdentities(plan));
  await startProcesses(plan, findPrograms());
  await joinAndWait(plan, isNew, findPrograms(), progress);
  return plan;
}

/** Reverts simulated faults, or prepares the start of a stopped cluster. Returns whether the cluster is new. */
async function resetHosts(plan: ClusterPlan): Promise<boolean> {
  await endFaults(plan);
  if (keeperPid(plan) === undefined) {
    await requireApiPorts(plan);
    await clearStaleState(plan);
  } else await startKilledHosts(plan);
  return plan.servers.length > 0 && plan.servers.every(({ dir }) => readHostFile(dir) === undefined);
}

/** Waits for the uplink of an online cluster, and prints what the command line does not show. */
async function reportUplink(plan: ClusterPlan, options: UpOptions, progress: Progress): Promise<void> {
  const uplink = readUplink(plan);
  if (uplink !== undefined) {
    await progress.step("uplink", () => waitForUplink(plan));
    for (const port of uplink.loopbackPorts) {
      progress.note(`pods reach the proxy on 127.0.0.1:${port} at ${plan.fabric.gateway}:${port}`);
    }
  } else if (!isOffline(options, process.env.TRIREME_OFFLINE)) {
    progress.note("the cluster stays offline; `tri up --online` connects it");
  }
}

/** Creates the network and the image stores of new nodes. Returns the nodes that got an image store. */
async function prepareNodes(
  plan: ClusterPlan,
  isNew: boolean,
  programs: Programs,
  progress: Progress,
): Promise<HostPlan[]> {
  const [withImages] = await Promise.all([
    copyImageStore(plan.nodes, progress),
    progress.step("network", async () => {
      await createNetwork(plan);
      await applyUplink(plan);
    }),
  ]);
  // Containerd needs no certificates, so it starts while they are issued.
  if (isNew) await startProcesses(plan, programs);
  return withImages;
}

/** Loads missing images onto nodes. Leaves one CPU to the servers, for which everything else waits. */
async function loadBuiltinImages(nodes: readonly HostPlan[], progress: Progress): Promise<void> {
  const images = builtinImages();
  const waiting = nodes.values();
  const loadWaiting = async (): Promise<void> => {
    for (const node of waiting) await progress.step(`${node.name}: images`, () => loadImages(node, images));
  };
  await Promise.all(Array.from({ length: Math.max(1, availableParallelism() - 1) }, loadWaiting));
}

/**
 * Moves this process into the cluster's cgroup. It generates keys and performs joins for the hosts; outside the cgroup
 * it would get only a ninth of the cluster's CPU share and slow down startup.
 */
function enterClusterCgroup(plan: ClusterPlan): void {
  createCgroup(localCgroup(plan));
  enterCgroup(localCgroup(plan));
}

/** Waits for the API, joins missing hosts and waits for the nodes. */
async function joinAndWait(plan: ClusterPlan, isNew: boolean, programs: Programs, progress: Progress): Promise<void> {
  const recorded = await waitForApi(plan, isNew, progress);
  await joinHosts(plan, programs, recorded, progress);
  await waitForNodes(plan, progress);
  await reportStores(plan, plan.servers);
}

/** Another program may have taken a port while the cluster was stopped. */
export async function requireApiPorts({ dir, shape }: ClusterPlan): Promise<void> {
  const ports = [
    [shape.httpsPort, "API"],
    [shape.grpcPort, "gRPC API"],
  ] as const;
  await requirePorts(dir, ports, "127.0.0.1");
}

/** Removes state left behind by a machine shutdown or crash. */
async function clearStaleState(plan: ClusterPlan): Promise<void> {
  for (const host of plan.hosts) {
    clearMarks(host);
    if (hostPid(host, "supervisor") !== undefined || hostPid(host, "containerd") !== undefined) continue;
    if (existsSync(`${host.dir}/containerd/state`)) await clearVolatileState(host);
  }
}
