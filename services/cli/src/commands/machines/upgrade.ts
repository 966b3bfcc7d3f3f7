import { existsSync } from "node:fs";
import {
  createServerIdentities,
  isNode,
  readHostFile,
  readLivePid,
  recordRuntime,
  runsCurrentSpecs,
  signalProcess,
  writeRunFiles,
} from "@trireme/machine";
import { TriremeError } from "@trireme/base";
import { Command } from "commander";
import { requireRootFor } from "../../shared/doctor/root.ts";
import { requireControl, withClusterLock } from "../../lab/local/guards.ts";
import { keeperPid } from "../../lab/local/keeper.ts";
import { STATE_ROOT, findCluster, readCluster } from "../../lab/local/state.ts";
import { upgrade } from "../../lab/local/upgrade.ts";
import { restartSupervisor, updateUnits } from "../../admin/machine/install.ts";
import { installRelease } from "../../admin/machine/install-release.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { installedRelease } from "../../shared/host/release.ts";
import { installedEnvironment } from "../../shared/service-settings.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { upgradeHost } from "../../shared/host/upgrade-host.ts";
import { createProgress } from "../../shared/progress.ts";
import { type ClusterOption, withCluster, dataDirOption } from "../options/cluster-option.ts";
import { cgroupOption } from "./machine.ts";
import { ensureBuilt, renewBuilt } from "../../checkout/checkout.ts";
import { provideRuntime } from "../../checkout/runtime.ts";

const HELP = `
With FILE, an archive or a .deb, that release is installed first. Processes that are older than the
installed release or the checkout are then restarted one at a time. Containers keep running.
If /etc/trireme/release-keys.pub exists, the release must be signed by one of its keys. FILE can
then also be the URL of a release.

On separate machines, run it on each server, one after the other, then on each node; tri cluster
upgrade does that for you. With --cluster, or if --data-dir contains no host, the local cluster is
upgraded. Data and messages are compatible with the previous release; downgrades are not supported.`;

interface UpgradeOptions extends ClusterOption {
  readonly dataDir: string;
  readonly cgroup: string;
}

export function upgradeCommand(): Command {
  const command = new Command("upgrade")
    .description("upgrade this machine or the local cluster without downtime")
    .argument("[file]", "a release file to install")
    .addOption(dataDirOption())
    .addOption(cgroupOption())
    .addHelpText("after", HELP);
  return withCluster(command).action(async (file: string | undefined, options: UpgradeOptions) => {
    const { cluster, dataDir } = options;
    const isOfService = command.getOptionValueSource("dataDir") === "default";
    const cgroup = (isOfService ? installedEnvironment()["TRIREME_CGROUP"] : undefined) ?? options.cgroup;
    const progress = createProgress();
    const isMachine = command.getOptionValueSource("cluster") !== "cli" && existsSync(`${dataDir}/host.json`);
    rejectOldCluster(isMachine ? dataDir : `${STATE_ROOT}/${cluster}`);
    if (isMachine || file !== undefined || findCluster(cluster) === undefined) requireRootFor("an upgrade");
    else requireControl(cluster);
    await provideRuntime(progress);
    if (isMachine ? isNode(readHostFile(dataDir)!) : findCluster(cluster)?.nodes.length) ensureBuilt("images");
    // Otherwise a member that restarts would get the Patroni of the previous version.
    renewBuilt("patroni");
    if (file !== undefined) {
      const tri = await progress.step(`install ${file}`, () => installRelease(file, progress.note));
      process.stdout.write(`Trireme ${installedRelease()!.version} is installed\n`);
      const local = findCluster(cluster);
      const isRunning = isMachine ? readLivePid(`${dataDir}/run/supervisor.pid`) : local && keeperPid(local);
      if (isRunning === undefined) return void process.stdout.write("nothing is running, so nothing is restarted\n");
      // The new release writes its own process specs and units.
      const target = isMachine ? ["--data-dir", dataDir, "--cgroup", cgroup] : ["--cluster", cluster];
      process.execve!(tri, [tri, "upgrade", ...target], process.env);
    }
    if (isMachine) {
      const restarted = await progress.step("upgrade", () => upgradeMachine(dataDir, cgroup));
      process.stdout.write(`restarted: ${restarted.join(", ") || "nothing, all programs are up to date"}\n`);
      return;
    }
    await withClusterLock(cluster, () => upgrade(readCluster(cluster), progress));
    process.stdout.write(`cluster ${cluster} is upgraded\n`);
  });
}

/** Upgrades the machine that uses this data directory. Its `tri server` or `tri agent` must be running. */
async function upgradeMachine(dir: string, cgroup: string): Promise<readonly string[]> {
  const file = readHostFile(dir)!;
  const supervisor = readLivePid(`${dir}/run/supervisor.pid`);
  if (supervisor === undefined) {
    throw new TriremeError("Conflict", `${file.role} "${file.name}" is not running`, {
      fix: `start it with ./tri ${file.role === "server" ? "server" : "agent"} --install`,
    });
  }
  const { address, name, role, withNode } = file;
  const host = { name, role, withNode, address, dir, cgroup };
  await updateUnits(host);
  if (!runsCurrentSpecs(supervisor.pid)) {
    await restartSupervisor(host);
    return ["supervisor", ...(await upgradeHost(host))];
  }
  if (role === "server") await createServerIdentities(host, file);
  writeRunFiles(host, file, findPrograms());
  recordRuntime(dir);
  signalProcess(supervisor.pid, "SIGHUP");
  return upgradeHost(host);
}
