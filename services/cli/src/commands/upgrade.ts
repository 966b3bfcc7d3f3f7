import { existsSync } from "node:fs";
import { createServerIdentities, readHostFile, readLivePid, signalProcess, writeRunFiles } from "@trireme/machine";
import { TriremeError } from "@trireme/base";
import { Command } from "commander";
import { requireRoot, withClusterLock } from "../local/guards.ts";
import { readCluster } from "../local/state.ts";
import { upgrade } from "../local/upgrade.ts";
import { findPrograms } from "../machine/programs.ts";
import { upgradeHost } from "../machine/upgrade-host.ts";
import { createProgress } from "../progress.ts";
import { type ClusterOption, withCluster, dataDirOption } from "./cluster-option.ts";
import { cgroupOption } from "./machine.ts";

const HELP = `
With --cluster, or if --data-dir contains no host, the local cluster is upgraded: first each server,
then each node. On separate machines, run the new checkout's ./tri upgrade on each
server, one after the other, then on each node. Containers keep running. Data and messages are
compatible with the previous release; downgrades are not supported.`;

interface UpgradeOptions extends ClusterOption {
  readonly dataDir: string;
  readonly cgroup: string;
}

export function upgradeCommand(): Command {
  const command = new Command("upgrade")
    .description("upgrade a running cluster to the version in this checkout, without downtime")
    .addOption(dataDirOption())
    .addOption(cgroupOption())
    .addHelpText("after", HELP);
  return withCluster(command).action(async ({ cluster, dataDir, cgroup }: UpgradeOptions) => {
    requireRoot();
    const progress = createProgress();
    if (command.getOptionValueSource("cluster") !== "cli" && existsSync(`${dataDir}/host.json`)) {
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
    throw new TriremeError(
      "Conflict",
      `${file.role} "${file.name}" is not running; start it with this checkout's ./tri`,
    );
  }
  const { address, name, role, withNode } = file;
  const host = { name, role, withNode, address, dir, cgroup };
  if (role === "server") await createServerIdentities(host, file);
  writeRunFiles(host, file, findPrograms());
  signalProcess(supervisor.pid, "SIGHUP");
  return upgradeHost(host);
}
