/** The driver docker: a native local cluster in one privileged container. Only its volume outlasts `down`. */
import { hash } from "node:crypto";
import { existsSync, readdirSync, rmSync, rmdirSync } from "node:fs";
import { tryProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { type UpOptions, choosePlan } from "../local/choose-plan.ts";
import { type ClusterPlan, type ClusterShape, kubeconfigPath } from "../local/cluster-plan.ts";
import { readCredentials } from "../local/docker-credentials.ts";
import { STATE_ROOT, findCluster, readCluster } from "../local/state.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { type Progress, partsOf } from "../../shared/progress.ts";
import {
  GUEST,
  containerOf,
  copyClientFiles,
  docker,
  execCommand,
  inspectContainer,
  proxyVariables,
  runAttached,
  runOptions,
} from "./container.ts";
import { ensureForwarder, waitForForwarderExit } from "./forwarder.ts";
import { ensureImage, removeImages } from "./image.ts";
import { type Mounts, chooseShares, readShares, writeShares } from "./shares.ts";

/** The input of the action `up` of main.ts. */
export interface UpRequest {
  readonly shape: ClusterShape;
  /** Registry credentials. Their helpers run only on this machine. */
  readonly auths: object;
}

const MODULES = "/lib/modules";
const SHUTDOWN_MS = 120_000;

/** Returns whether the cluster has run before, and the selected engine does not have its data. */
export async function lacksVolume(plan: ClusterPlan): Promise<boolean> {
  return existsSync(kubeconfigPath(plan)) && !(await docker("volume", "ls", "--quiet")).includes(containerOf(plan));
}

/** Throws if the volume is missing, which Docker would replace with an empty one. */
export async function requireVolume(plan: ClusterPlan): Promise<void> {
  if (!(await lacksVolume(plan))) return;
  throw cliError("no-cluster", `this Docker engine does not have the data of cluster "${plan.name}"`, {
    place: `volume ${containerOf(plan)}`,
    fix:
      "select the engine that has it (`docker context ls`, DOCKER_HOST); " +
      `if the volume was removed, run ./tri down --purge --cluster ${plan.name}`,
  });
}

/** Creates and starts what is missing of the container, its cluster and the forwarder. */
export async function upInDocker(options: UpOptions, mounts: Mounts, whole: Progress): Promise<ClusterPlan> {
  rejectOldCluster(`${STATE_ROOT}/${options.cluster}`);
  const progress = partsOf("starting the cluster", whole);
  const found = findCluster(options.cluster);
  if (found !== undefined) await requireVolume(found);
  // A build that fails must not leave a cluster, whose driver could then not be changed.
  const image = await ensureImage(
    containerOf({ name: options.cluster, dir: `${STATE_ROOT}/${options.cluster}` }),
    progress,
  );
  const plan = await choosePlan(options);
  await ensureContainer(plan, image, mounts, progress);
  const started = await startInContainer(plan, progress);
  await progress.step("port forwarder", () => ensureForwarder(started));
  return started;
}

/** Starts the cluster in its running container. Returns the plan with the subnet that was chosen there. */
export async function startInContainer(plan: ClusterPlan, progress: Progress): Promise<ClusterPlan> {
  const { name, shape } = plan;
  for (const variable of shape.offline ? [] : proxyVariables().onLoopback) {
    progress.note(`warning: ${variable} is not used, because a container cannot reach this machine's 127.0.0.1`);
  }
  const request: UpRequest = { shape, auths: shape.offline ? {} : await readCredentials(process.env, progress.note) };
  const command = execCommand(plan, ["start-host", "local", ...GUEST, "up", name], ["--interactive"]);
  if ((await runAttached(command, JSON.stringify(request))) !== 0) {
    throw cliError("program-failed", "the cluster did not start in its container; the reason is above", {
      place: `container ${containerOf(plan)}`,
      fix: `the paths above are in the container: \`docker exec -it ${containerOf(plan)} bash\``,
    });
  }
  await copyClientFiles(plan);
  return readCluster(name);
}

/** Replaces the container unless it runs with the current image and shares. */
async function ensureContainer(plan: ClusterPlan, image: string, mounts: Mounts, progress: Progress): Promise<void> {
  const name = containerOf(plan);
  const shares = chooseShares(readShares(plan), mounts, progress.note);
  const spec = hash("sha256", JSON.stringify([image, shares]));
  const found = await inspectContainer(plan);
  if (!found?.isRunning || found.spec !== spec) {
    if (found?.isRunning) progress.note("the cluster restarts, because its programs or shared folders have changed");
    await downInDocker(plan, progress);
    // On other systems, the path refers to the virtual machine of the engine.
    const modules = process.platform !== "linux" || existsSync(MODULES) ? [`--volume=${MODULES}:${MODULES}:ro`] : [];
    const options = [...runOptions(name, spec, Object.keys(shares)), ...modules];
    await progress.step(`container ${name}`, () => docker("run", ...options, image));
  }
  writeShares(plan, shares);
  await removeImages(name, image);
}

/** Stops the cluster and removes its container. */
export async function downInDocker(plan: ClusterPlan, progress: Progress): Promise<void> {
  const found = await inspectContainer(plan);
  await progress.step("processes and containers", async () => {
    if (found?.isRunning) {
      const { code, stderr } = await tryProgram(execCommand(plan, ["tri", "down", "--all"]), { timeout: SHUTDOWN_MS });
      if (code !== 0) progress.note(`warning: the cluster is killed, because it failed to stop: ${stderr.trim()}`);
      else for (const warning of stderr.match(/warning: .*/g) ?? []) progress.note(warning);
    }
    // --volumes applies only to volumes without a name.
    if (found !== undefined) await docker("rm", "--force", "--volumes", containerOf(plan));
    await waitForForwarderExit(plan);
  });
}

/** Deletes the cluster. The mounts of shared folders have ended with the container before any file is deleted. */
export async function purgeInDocker(plan: ClusterPlan, progress: Progress): Promise<void> {
  await downInDocker(plan, progress);
  await progress.step("volume and image", async () => {
    await docker("volume", "rm", "--force", containerOf(plan));
    await removeImages(containerOf(plan));
  });
  rmSync(plan.dir, { recursive: true });
  if (readdirSync(STATE_ROOT).length === 0) rmdirSync(STATE_ROOT);
}
