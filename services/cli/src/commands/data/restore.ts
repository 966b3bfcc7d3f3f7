import { rmSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { type Machine, readHostFile, readLivePid, stopProcesses } from "@trireme/machine";
import { Command } from "commander";
import type { Manifest } from "../../backup/archive.ts";
import { readSecret } from "../../backup/recovery-files.ts";
import type { RecoveryPrivate } from "../../backup/recovery-key.ts";
import { checkServersStopped, restoreServers } from "../../backup/restore-local.ts";
import { deleteServerData, restoreServer } from "../../backup/restore-server.ts";
import { type Unpacked, unpackBackup } from "../../backup/unpack.ts";
import { choosePlan } from "../../local/choose-plan.ts";
import type { ClusterShape } from "../../local/cluster-plan.ts";
import { requireControl, withClusterLock } from "../../local/guards.ts";
import { STATE_ROOT, findCluster } from "../../local/state.ts";
import { up } from "../../local/up.ts";
import { findPrograms } from "../../machine/programs.ts";
import { createProgress } from "../../progress.ts";
import { withServers } from "./backup.ts";

const RESTORE_HELP = `
Needs the backup file and its recovery key. The whole file is verified before anything is changed.
The store starts as a new cluster with much higher revisions, so that clients list again. Nodes
reconnect with their existing certificates, and their pods keep running.

With --cluster, the data of all servers of a local cluster is deleted; the first is restored and the
others join it. With --data-dir, --name and --address, one server is restored to an empty data
directory: start it with tri server, and join the other servers with new tokens and empty data
directories (tri server --join URL --token TOKEN). With --force, the directory may belong to a
stopped server; the volumes of its node are kept.`;

interface RestoreOptions {
  readonly cluster?: string;
  readonly dataDir: string;
  readonly recoveryKeyFile: string;
  readonly name?: string;
  readonly address?: string;
  readonly force: boolean;
}

export function restoreCommand(): Command {
  return withServers(
    new Command("restore")
      .description("restore a cluster from a backup")
      .argument("<file>", "the output of tri backup")
      .requiredOption("--recovery-key-file <file>", "file with the recovery key; - for stdin")
      .option("--name <name>", "with --data-dir: the server's name")
      .option("--address <ip>", "with --data-dir: the server's address, reachable from all others")
      .option("--force", "replace the data of existing servers", false)
      .addHelpText("after", RESTORE_HELP),
  ).action(async (file: string, options: RestoreOptions) => {
    const secret = readSecret(options.recoveryKeyFile, "--recovery-key-file");
    if (options.name !== undefined || options.address !== undefined) await restoreMachine(file, secret, options);
    else await restoreCluster(file, secret, options.cluster ?? "local", options.force);
  });
}

async function restoreCluster(file: string, secret: RecoveryPrivate, cluster: string, force: boolean): Promise<void> {
  requireControl(cluster);
  const progress = createProgress();
  await withClusterLock(cluster, async () => {
    const found = findCluster(cluster);
    if (found !== undefined && !force) checkServersStopped(found);
    await withUnpacked(file, secret, `${STATE_ROOT}/.restoring-${cluster}`, async (backup) => {
      const plan = found ?? (await choosePlan({ cluster, ...shapeOf(backup.manifest) }));
      await progress.step("restore servers", () => restoreServers(plan, backup, findPrograms()));
      await up({ cluster }, progress);
      process.stdout.write(`cluster ${cluster} is restored ${sourceOf(backup.manifest)}\n`);
    });
  });
}

async function restoreMachine(file: string, secret: RecoveryPrivate, options: RestoreOptions): Promise<void> {
  const { name, address, dataDir: dir } = options;
  if (name === undefined || address === undefined) {
    throw new TriremeError("BadRequest", "--name and --address must be used together");
  }
  const existing = readHostFile(dir);
  if (existing !== undefined && !(options.force && existing.role === "server")) {
    const remedy = "restore to an empty directory, or replace a server's data with --force";
    throw new TriremeError("AlreadyExists", `${dir} already belongs to a machine: ${remedy}`);
  }
  if (readLivePid(`${dir}/run/supervisor.pid`) !== undefined) {
    const remedy = "run systemctl stop trireme-server, or ./tri server stop";
    throw new TriremeError("Conflict", `the server in ${dir} is still running: ${remedy}`);
  }
  await withUnpacked(file, secret, `${dir}.restoring`, async (backup) => {
    if (existing !== undefined) {
      // The processes of the node also receive new certificates. Its containers keep running.
      await stopProcesses(dir, ["agent", "dns", "control", "store", "nats"]);
      deleteServerData(dir);
    }
    const withNode = existing?.withNode ?? (backup.manifest.facts["withNode"] === true || undefined);
    const { externalAddress, tlsSans } = existing ?? {};
    const host: Machine = { name, address, externalAddress, tlsSans, role: "server", withNode, dir, cgroup: "" };
    await restoreServer(host, backup.manifest.cluster, backup, findPrograms());
    process.stdout.write(
      `server ${name} is restored to ${dir} ${sourceOf(backup.manifest)}\n` +
        `start it: tri server --data-dir ${dir} --name ${name} --address ${address}\n`,
    );
  });
}

async function withUnpacked(
  file: string,
  secret: RecoveryPrivate,
  staging: string,
  use: (backup: Unpacked) => Promise<void>,
): Promise<void> {
  try {
    await use(await unpackBackup(file, secret, staging));
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
}

function shapeOf({ facts }: Manifest): Pick<ClusterShape, "servers" | "nodes" | "small"> {
  const shape = facts["shape"] as Partial<ClusterShape> | undefined;
  const listed = Array.isArray(facts["servers"]) ? facts["servers"].length : 1;
  return { servers: shape?.servers ?? listed, nodes: shape?.nodes ?? 0, small: shape?.small };
}

function sourceOf({ cluster, createdAt, revision }: Manifest): string {
  return `from the backup of cluster ${cluster} made at ${createdAt} (revision ${revision})`;
}
