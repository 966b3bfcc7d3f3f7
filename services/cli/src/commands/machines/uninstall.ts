import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { USERNS_BUNDLE, processesIn } from "@trireme/machine";
import { Command, Option } from "commander";
import { downInDocker, purgeInDocker } from "../../lab/docker/driver.ts";
import { requireRootFor } from "../../shared/doctor/root.ts";
import { cliError } from "../../shared/errors/problem.ts";
import type { ClusterPlan } from "../../lab/local/cluster-plan.ts";
import { down, purge } from "../../lab/local/down.ts";
import { withClusterLock } from "../../lab/local/guards.ts";
import { removeIfEmpty } from "../../lab/local/shared-folders.ts";
import { STATE_ROOT, clusterNames, readCluster } from "../../lab/local/state.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { readServiceEnvironment } from "../../shared/service-settings.ts";
import { createProgress } from "../../shared/progress.ts";
import { deleteData, removeRelease } from "../../admin/uninstall/files.ts";
import { type Installation, removeUnits, stopMachine, stopUnits } from "../../admin/uninstall/machine.ts";
import { removeNetwork } from "../../admin/uninstall/network.ts";
import { DATA_DIR, dataDirOption } from "../options/cluster-option.ts";
import { confirm } from "../options/confirm.ts";
import { cgroupOption } from "./machine.ts";

const HELP = `
It stops this machine's server, node and local clusters with all their containers. It removes units,
mounts, links, routes, firewall rules, cgroups, /etc/trireme and the installed release. Data stays
without --purge, and a new installation continues with it. Packages such as haproxy stay.

A machine of a larger cluster stays a member: first run tri node remove or tri server remove.`;

interface UninstallOptions {
  readonly dataDir: string;
  readonly cgroup: string;
  readonly purge?: true;
  readonly yes?: true;
  readonly keepRelease?: true;
}

export function uninstallCommand(): Command {
  // The directories of the services are removed in addition to this one.
  const dataDir = dataDirOption().default(DATA_DIR);
  return new Command("uninstall")
    .description("remove Trireme from this machine")
    .option("--purge", "also delete all data: the cluster's state, keys, images and volumes")
    .option("-y, --yes", "do not prompt for confirmation")
    .addOption(new Option("--keep-release", "keep the programs; used by dpkg, which removes them").hideHelp())
    .addOption(dataDir)
    .addOption(cgroupOption())
    .addHelpText("after", HELP)
    .action(uninstall);
}

async function uninstall(options: UninstallOptions): Promise<void> {
  requireRootFor("uninstalling");
  const machines = findMachines(options);
  const clusters = clusterNames().map(readCluster);
  const data = [...machines, ...clusters].map(({ dir }) => dir).join(", ");
  const outcome = data === "" ? "" : options.purge ? `; the data in ${data} is deleted` : `; the data in ${data} stays`;
  if (!options.yes) await confirm(`All containers are stopped and Trireme is removed from this machine${outcome}.`);
  await removeEverything(machines, clusters, options.purge === true);
  if (options.keepRelease) return void process.stdout.write(`Trireme is stopped${outcome}\n`);
  const isRemoved = await createProgress().step("programs", removeRelease);
  process.stdout.write(`Trireme is uninstalled${outcome}${isRemoved ? "" : `; the folder ${repoRoot()} stays`}\n`);
}

async function removeEverything(
  machines: readonly Installation[],
  clusters: readonly ClusterPlan[],
  deletesData: boolean,
): Promise<void> {
  const progress = createProgress();
  for (const plan of clusters) {
    const [stop, remove] = plan.shape.driver === "docker" ? [downInDocker, purgeInDocker] : [down, purge];
    await withClusterLock(plan.name, () => (deletesData ? remove : stop)(plan, progress));
  }
  const groups = await progress.step("services", stopUnits);
  for (const machine of machines) {
    await progress.step("processes and containers", () => stopMachine(machine));
    await progress.step("network", () => removeNetwork(machine.dir));
    if (deletesData) await progress.step("data", () => deleteData(machine.dir));
  }
  // The settings are removed last, because a repeated command finds the data directory in them.
  await removeUnits(groups);
  if (machines.length > 0)
    for (const dir of ["/run/containerd", "/var/lib/cni", USERNS_BUNDLE]) await removeIfEmpty(dir);
  if (deletesData) await removeIfEmpty(STATE_ROOT);
}

/** Returns the data directories of the options and of the services. Another folder must be marked by its host file. */
function findMachines({ dataDir, cgroup }: UninstallOptions): Installation[] {
  const own = resolve(dataDir);
  if (own !== DATA_DIR && existsSync(own) && !existsSync(`${own}/host.json`)) {
    throw cliError("usage", `${own} is not a machine's data directory: it has no host.json`, { place: "--data-dir" });
  }
  // The user may have deleted the directory of a running machine.
  const cgroups = new Map(existsSync(own) || processesIn(`${cgroup}/pods`).size > 0 ? [[own, cgroup]] : []);
  for (const env of ["server", "agent"].map(readServiceEnvironment)) {
    if (env !== undefined) cgroups.set(env["TRIREME_DATA_DIR"] ?? DATA_DIR, env["TRIREME_CGROUP"] ?? cgroup);
  }
  return [...cgroups].map(([dir, group]) => ({ dir, cgroup: group }));
}
