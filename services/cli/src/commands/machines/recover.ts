import { existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import {
  type Machine,
  isLocalAddress,
  readHostFile,
  readLivePid,
  removedReason,
  stopProcesses,
  storeDamage,
  waitReady,
} from "@trireme/machine";
import { replaceFileSync, runProgram } from "@trireme/system";
import { Command } from "commander";
import { describeRecovery, finishRecovery, isRecovered, recoverServer, serversIn } from "../../admin/backup/recover.ts";
import { newestServer, withStoreFiles } from "../../admin/backup/store-files.ts";
import { dataDirFlag } from "../../shared/doctor/installation-checks.ts";
import { isMember, probeMembers } from "../../shared/doctor/quorum.ts";
import { requireReadableDataDir } from "../../shared/doctor/root.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { requireControl, withClusterLock } from "../../lab/local/guards.ts";
import { killHost, startHost } from "../../lab/local/hosts.ts";
import { hostPid, prepareHosts } from "../../lab/local/keeper.ts";
import { STATE_ROOT, clusterNames, readCluster } from "../../lab/local/state.ts";
import { installedUnit, runningUnit } from "../../admin/machine/install.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { type Progress, createProgress } from "../../shared/progress.ts";
import { confirm } from "../options/confirm.ts";

const HELP = `
Run it on one surviving server, and only if a majority of the servers cannot be started again. It
shows what may be lost and waits for confirmation. The server then becomes the only one of the cluster.
Nodes reconnect, and clients list again. The other servers stop when they reach this one; to add
their machines again, join them with empty data directories. See docs/reference/recovery.md.`;

/** Marks the server of a local cluster that a recovery has stopped and not started yet. */
const IN_PROGRESS = "recovering";

interface RecoverOptions {
  readonly dataDir: string;
  readonly cgroup: string;
  readonly cluster?: string;
  readonly yes: boolean;
}

/** `server recover`. The parent command defines `--data-dir`. */
export function recoverCommand(): Command {
  return new Command("recover")
    .description("continue from this server's data after a majority of the servers is lost")
    .option("--cluster <name>", "recover a local cluster from its running server with the newest data")
    .option("-y, --yes", "do not ask for confirmation", false)
    .addHelpText("after", HELP)
    .action((_: unknown, self: Command) => {
      const options = self.optsWithGlobals<RecoverOptions>();
      rejectOldCluster(options.cluster === undefined ? options.dataDir : `${STATE_ROOT}/${options.cluster}`);
      const progress = createProgress();
      if (options.cluster === undefined) return recoverMachine(options, progress);
      return recoverLocal(options.cluster, options.yes, progress);
    });
}

async function recoverMachine({ dataDir, cgroup, yes }: RecoverOptions, progress: Progress): Promise<void> {
  const dir = resolve(dataDir);
  requireReadableDataDir(dir);
  const local = clusterNames().find(
    (name) => dir.startsWith(`${STATE_ROOT}/${name}/`) && readCluster(name).managed.some((host) => host.dir === dir),
  );
  if (local !== undefined) {
    throw cliError("usage", `${dir} belongs to the local cluster "${local}"`, {
      fix: `run this outside of its hosts: tri server recover --cluster ${local}`,
    });
  }
  if (!isMember(dir)) {
    const state = removedReason({ dir }) === undefined ? "is not a server's data directory" : "is of a removed server";
    throw cliError("no-cluster", `${dir} ${state}`, {
      fix: "run this on a surviving server, or select one with --data-dir, or a local cluster with --cluster",
    });
  }
  const host: Machine = { ...readHostFile(dir)!, dir, cgroup };
  const unit = runningUnit(host) ?? installedUnit(host);
  await recover(host, yes, progress, async () => {
    // Also without a supervisor, because systemd may be about to restart it.
    if (unit !== undefined) await runProgram(["systemctl", "stop", unit]);
    await stopProcesses(dir, ["supervisor", "monitor", "control", "store", "nats"]);
  });
  if (!(await isLocalAddress(host.address))) {
    process.stdout.write(`start it at its new address: tri server --address NEW${dataDirFlag(dir)} --install\n`);
  } else if (unit !== undefined || readLivePid(`${dir}/run/supervisor.pid`) !== undefined) {
    if (unit !== undefined) await runProgram(["systemctl", "start", unit]);
    await progress.step(`${host.name} ready`, () => waitReady(host));
  } else process.stdout.write(`start it: tri server${dataDirFlag(dir)} --install\n`);
}

async function recoverLocal(cluster: string, yes: boolean, progress: Progress): Promise<void> {
  requireControl(cluster);
  await withClusterLock(cluster, async () => {
    const plan = readCluster(cluster);
    const programs = findPrograms();
    // An interrupted recovery has stopped its server.
    const interrupted = plan.servers.find(({ dir }) => existsSync(`${dir}/${IN_PROGRESS}`));
    const running = plan.servers.filter((host) => hostPid(host, "supervisor") !== undefined);
    const host = (await newestServer(running, programs)) ?? interrupted;
    if (host === undefined) {
      throw cliError("no-cluster", `cluster "${cluster}" has no running server`, {
        fix: `start the one to continue from: tri local start NAME --cluster ${cluster}`,
      });
    }
    await recover(host, yes, progress, () => {
      replaceFileSync(`${host.dir}/${IN_PROGRESS}`, "");
      return killHost(host);
    });
    prepareHosts(plan, programs);
    await startHost(plan, host);
    rmSync(`${host.dir}/${IN_PROGRESS}`, { force: true });
    await progress.step(`${host.name} ready`, () => waitReady(host));
  });
}

/** Shows what may be lost and, once that is confirmed, calls `stop` and replaces the server's store. Idempotent. */
async function recover(host: Machine, yes: boolean, progress: Progress, stop: () => Promise<void>): Promise<void> {
  const { dir, name } = host;
  const programs = findPrograms();
  await finishRecovery(host);
  const damage = storeDamage(dir);
  if (damage?.isFinal) {
    throw cliError("store-lost", `${name}: ${damage.cause}`, { fix: "run this on a server whose store is intact" });
  }
  const files = await withStoreFiles(host, programs, (found) => found);
  if (isRecovered(dir, files)) return void process.stdout.write(`${name} is already the only server\n`);
  const servers = serversIn(files);
  const members = await progress.step("contact the servers", () => probeMembers(servers, `${dir}/pki`));
  process.stdout.write(describeRecovery(name, files, members));
  const others = servers.flatMap((server) => (server.name === name ? [] : [server.name])).join(", ");
  if (!yes) await confirm(`This permanently removes ${others} from the cluster.`);
  await progress.step(`stop ${name}`, stop);
  const previous = await progress.step("recover store", () => recoverServer(host, programs));
  process.stdout.write(`${name} is now the only server; the previous files of its store are in ${previous}\n`);
  if (host.withNode) process.stdout.write("to move the pods of a lost server: tri node recover NAME\n");
}
