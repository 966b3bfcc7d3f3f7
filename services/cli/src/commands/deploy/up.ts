import { isQuantity, parseQuantity } from "@trireme/api";
import { PATRONI_IMAGE } from "@trireme/contracts";
import { Command, InvalidArgumentError, Option } from "commander";
import { quote } from "../../admin/cluster/ssh.ts";
import { ensureBuilt } from "../../checkout/checkout.ts";
import { printReport } from "../../shared/compose/report.ts";
import { upInDocker } from "../../lab/docker/driver.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { DRIVERS, apiAddressOf, kubeconfigPath } from "../../lab/local/cluster-plan.ts";
import { buildImages, loadEverywhere, permittedFolders } from "../../lab/local/folder-images.ts";
import { withClusterLock } from "../../lab/local/guards.ts";
import { up } from "../../lab/local/up.ts";
import { checkAvailable } from "../../shared/host/release.ts";
import { createProgress, isVerbose } from "../../shared/progress.ts";
import { checkLocalMove } from "../../projects/move/local-cluster.ts";
import { pushArchives } from "../../projects/project/deploy.ts";
import { printFirstPlan } from "../../projects/project/first-plan.ts";
import { expectedMounts } from "../../projects/project/mounts.ts";
import { readContainers } from "../../projects/project/prepare.ts";
import { runningAmong } from "../../projects/volumes/compose-containers.ts";
import { printPlan } from "../../projects/project/plan-output.ts";
import { type Source, readSource } from "../../projects/project/source.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { applyFiles, planFiles } from "./apply.ts";
import { count, withCluster } from "../options/cluster-option.ts";
import { type ApplyOptions, deployFiles, withApplyOptions } from "../options/deploy-options.ts";
import { type Target, filesOf, localTarget, selectTarget } from "../options/target.ts";
import type { UpOptions } from "../../lab/local/choose-plan.ts";
import { chooseDriver } from "../../lab/local/drivers/choose.ts";
import { PROBES } from "../../lab/local/drivers/probes.ts";
import { findCluster } from "../../lab/local/state.ts";

const HELP = `
The cluster is the one that other commands use: that of an option, of KUBECONFIG or of the current
context. The local cluster is started if it is selected, or if there is no other. Its options, such
as --nodes, select it. Without a project, this command is \`tri local up\`.`;

/** The options of {@link withShape}. */
const SHAPE = ["driver", "small", "servers", "nodes", "diskSize", "offline", "online"] as const;

type Options = Omit<UpOptions, "cluster"> & ApplyOptions & AccessOptions;

export function upCommand(): Command {
  const command = new Command("up")
    .description("deploy the project of this folder, or the given files, and wait until it is available")
    .option("--dry-run", "only show the changes, as tri plan does; start no cluster")
    .addOption(new Option("--as-compose").hideHelp())
    .addHelpText("after", HELP);
  withAccess(withApplyOptions(command)).optionsGroup("Options of the local cluster:");
  return withShape(command).action(async (services: string[], given: Options) => {
    const file = filesOf(given);
    const needsLocal = file === undefined || SHAPE.some((key) => key in given);
    if (needsLocal && (given.context ?? given.kubeconfig) !== undefined)
      throw cliError(
        "usage",
        "--context and --kubeconfig need a project, and exclude the options of the local cluster",
      );
    if (given.dryRun && file === undefined)
      throw cliError(
        "usage",
        "there is no compose file in this folder, so `tri up` would only start the local cluster",
        {
          fix: "name a file or folder with -f",
        },
      );
    // Report invalid files before starting a cluster. Unlike the dry run of `apply`, a plan reads the stored secrets.
    const source = readSource(file ?? [], { ...given, services, dryRun: false });
    const { name, local, access } = needsLocal
      ? localTarget(given.cluster ?? "local", given.dataDir)
      : selectTarget(given);
    if (given.dryRun) return showPlan(source, { name, local, access }, given);
    const note = `deploying ${source.projectName ?? file?.join(", ")} to ${name}`;
    if (local !== undefined) return run(source, { ...given, cluster: local }, file && { access, note });
    createProgress().note(note);
    await applyFiles(given, source, true);
  });
}

async function showPlan(source: Source, { access, local, name }: Target, options: Options): Promise<void> {
  if (local === undefined || findCluster(local) !== undefined)
    return withClient(access, async (one) => printPlan(one.client, await planFiles(one, source, options)));
  await checkMoveIntoNewCluster(source, { ...options, cluster: local });
  createProgress().note(`${name} does not exist, and would be started; the images and ports are not checked`);
  await printFirstPlan(source, options);
}

/** An existing cluster may have the project already, so the deploy checks that case. */
async function checkMoveIntoNewCluster({ projectName }: Source, options: UpOptions & ApplyOptions): Promise<void> {
  if (projectName === undefined || options.import === false) return;
  checkLocalMove(projectName, runningAmong(await readContainers(projectName)), options);
}

export function localUpCommand(): Command {
  const command = new Command("up").description("create or start the local cluster, and wait until it is ready");
  return withCluster(withShape(command)).action((options: UpOptions & ApplyOptions) =>
    run(readSource([], {}), options),
  );
}

function withShape(command: Command): Command {
  const driver = new Option(
    "--driver <driver>",
    "where a new cluster runs (default: the first that this machine allows)",
  );
  return command
    .addOption(driver.choices(DRIVERS))
    .option("--small", "make each server of a new cluster a node too (default: one server)")
    .option("--servers <n>", "number of servers in a new cluster (default 3)", count(1))
    .option("--nodes <n>", "number of nodes (default 3); more can be added later", count(0))
    .option("--disk-size <size>", "give each host of a new cluster its own disk, such as 8Gi, for tri local", diskSize)
    .option("--offline", "let no packet leave the cluster, until --online (env: TRIREME_OFFLINE=1)")
    .addOption(
      new Option("--online", "let the cluster reach what this machine reaches (default)").conflicts("offline"),
    );
}

/** A smaller disk is nearly full with the files of a new server. */
const MIN_DISK_BYTES = 2 ** 30;

function diskSize(text: string): number {
  const bytes = isQuantity(text) ? parseQuantity(text).value : 0;
  if (bytes < MIN_DISK_BYTES) throw new InvalidArgumentError("must be a size of at least 1Gi");
  return bytes;
}

/** The credentials with which files are deployed, and the line that announces it. */
interface Destination {
  readonly access: AccessOptions;
  readonly note: string;
}

/** Starts the local cluster. With `destination`, it then deploys the files, if this machine can run their containers. */
async function run(source: Source, options: UpOptions & ApplyOptions, destination?: Destination): Promise<void> {
  checkAvailable("tri local up");
  const progress = createProgress();
  const conversion = source.convert("local");
  if (options.strict && conversion?.report.some(({ outcome }) => outcome === "ignored"))
    printReport(conversion, options);
  const found = findCluster(options.cluster);
  if (found === undefined) await checkMoveIntoNewCluster(source, options);
  const { driver, line, omission } = chooseDriver(
    {
      cluster: options.cluster,
      requested: options.driver,
      existing: found && (found.shape.driver ?? "native"),
      needsContainers: needsContainers(options, source),
      // These options explicitly request nodes or running services.
      mayOmitContainers: !options.nodes && !options.small && !options.wait,
    },
    PROBES,
  );
  if (options.diskSize !== undefined && driver !== "native") {
    throw cliError("usage", `--disk-size needs the driver native, not ${driver}`, { fix: "run this command as root" });
  }
  const deploys = destination !== undefined && omission === undefined;
  if (deploys) progress.note(destination.note);
  if (isVerbose() || (found === undefined && driver !== "native")) progress.note(line);
  // The image of the container must already contain the kit, which a checkout builds only on demand.
  const objects = [conversion?.objects, source.manifests.map(({ object }) => object)];
  if (driver === "docker" && JSON.stringify(objects).includes(PATRONI_IMAGE)) ensureBuilt("patroni");
  const archives = await withClusterLock(options.cluster, async () => {
    const folders = deploys ? permittedFolders(source.imageFolders, options, progress) : [];
    const started =
      driver === "docker"
        ? upInDocker({ ...options, driver }, expectedMounts(source), progress)
        : up({ ...options, driver }, progress);
    const [plan, built] = await Promise.all([started, buildImages(folders, progress)]);
    if (driver !== "docker") await loadEverywhere(plan, built, progress);
    if (deploys && found !== undefined && source.projectName !== undefined && !isVerbose()) return built;
    process.stdout.write(`cluster ${plan.name} is ready at ${apiAddressOf(plan)}\n`);
    const path = kubeconfigPath(plan);
    process.stdout.write(`export KUBECONFIG=${/^[\w./-]+$/.test(path) ? path : quote(path)}\n`);
    return built;
  });
  if (omission !== undefined) progress.note(`warning: ${omission}`);
  if (!deploys) return;
  await withClient(destination.access, async (access) => {
    // Native nodes already have the images. Push anyway, to register them for nodes that join later.
    await pushArchives(access, archives, progress);
    await deployFiles(access, source, { ...options, progress, waitsForManifests: true, mayMove: true });
  });
}

/** The kinds that `up` waits for until their pods run. */
const WORKLOADS = new Set([
  "Pod",
  "Deployment",
  "ReplicaSet",
  "ReplicationController",
  "StatefulSet",
  "DaemonSet",
  "Job",
]);

/** Returns the part of a request that needs containers, if any. */
function needsContainers({ nodes = 0, small }: UpOptions, { manifests, projectName }: Source): string | undefined {
  if (projectName !== undefined) return `the project ${projectName}`;
  const workload = manifests.find(({ object }) => WORKLOADS.has(object.kind ?? ""))?.object;
  if (workload !== undefined) return `${workload.kind} ${workload.metadata.name}`;
  return nodes > 0 || small ? "a node" : undefined;
}
