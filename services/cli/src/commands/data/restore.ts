import { existsSync, rmSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { TriremeError } from "@trireme/base";
import { type Machine, readHostFile, stopProcesses } from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { replaceFileSync } from "@trireme/system";
import { Command } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { serverAccess } from "../../shared/access/server-access.ts";
import type { Manifest } from "../../admin/backup/archive.ts";
import { readSecret } from "../../admin/backup/recovery-files.ts";
import { checkServersStopped, restoreServers } from "../../admin/backup/restore-local.ts";
import { checkReplaceable, deleteServerData, restoreServer } from "../../admin/backup/restore-server.ts";
import { withStateFile } from "../../admin/backup/to-repository.ts";
import { type BackupFile, type Unpacked, unpackBackup } from "../../admin/backup/unpack.ts";
import { checkFirstStart } from "../../shared/doctor/preflight.ts";
import { adminAccess } from "../../lab/local/api.ts";
import { choosePlan } from "../../lab/local/choose-plan.ts";
import type { ClusterShape } from "../../lab/local/cluster-plan.ts";
import { requireControl, withClusterLock } from "../../lab/local/guards.ts";
import { STATE_ROOT, findCluster } from "../../lab/local/state.ts";
import { up } from "../../lab/local/up.ts";
import { checkNewNode, defaultAddress, defaultName } from "../../admin/machine/defaults.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote, printable } from "../../kubectl/objects/output.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { createProgress } from "../../shared/progress.ts";
import { type RestoredCluster, restoreData } from "../../admin/recovery/cluster.ts";
import { installPrograms } from "../../checkout/install.ts";
import { cgroupOption, setUp, startMachine } from "../machines/machine.ts";
import { prompt } from "../options/confirm.ts";
import { withServers } from "./backup.ts";

const REVIVED = `Users and certificates that were ended after the backup are valid again.
Check \`tri user list\`, and repeat \`tri user remove\` and \`tri user revoke\`.
`;

const RESTORE_HELP = `
From a repository, it needs only the recovery key, and for S3 AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY. It starts this machine as a server and node, and asks before it removes the
machines that do not respond. It restores their images, volumes and folders here, and waits for the
services. Other machines then join as usual. An interrupted command can be repeated.

A file has only the cluster's state. With --name and --address, it is restored to --data-dir for
tri server to start.

The backup is verified before anything is changed. Nodes that still run keep their pods and data.
With --cluster, the data of all servers of a local cluster is replaced. With --force, --data-dir may
belong to a stopped server; the volumes of its node are kept.`;

/** A file in the server's data directory while a restore from a repository is unfinished. */
const UNFINISHED = "restoring";

interface RestoreOptions {
  readonly cluster?: string;
  readonly dataDir: string;
  readonly cgroup: string;
  readonly recoveryKeyFile: string;
  readonly name?: string;
  readonly address?: string;
  readonly force: boolean;
  readonly yes: boolean;
}

interface Source extends BackupFile {
  /** The repository that the file is from. */
  readonly root?: string;
}

export function restoreCommand(): Command {
  return withServers(
    new Command("restore")
      .description("restore a cluster from a backup")
      .argument("<file>", "the repository of tri backup enable, or a file of tri cluster backup")
      .requiredOption("--recovery-key-file <file>", "file with the recovery key; - for stdin")
      .option("--name <name>", "the server's name (default for a repository: its host name)")
      .option("--address <ip>", "the server's address (default for a repository: that of its default route)")
      .option("--force", "replace the data of existing servers", false)
      .option("-y, --yes", "remove the machines that do not respond without a prompt", false)
      .addOption(cgroupOption().hideHelp())
      .addHelpText("after", RESTORE_HELP),
  ).action(async (given: string, options: RestoreOptions) => {
    const secret = readSecret(options.recoveryKeyFile);
    const isNamed = options.name !== undefined || options.address !== undefined;
    const isS3 = given.startsWith("s3:");
    if (!isS3 && !statSync(given, { throwIfNoEntry: false })?.isDirectory())
      return (isNamed ? restoreFile : restoreCluster)({ file: given, secret }, options);
    const root = isS3 ? given.replace(/\/+$/, "") : resolve(given);
    await installPrograms(["restic", "rclone", "rsync"], createProgress());
    await withStateFile(root, secret.public, async (file) => {
      const source = { file, secret, root };
      const wasLocal = await withUnpacked(source, `${file}.d`, async ({ manifest }) => "shape" in manifest.facts);
      const isLocal = !isNamed && (options.cluster !== undefined || wasLocal);
      await (isLocal ? restoreCluster : restoreMachine)(source, options);
    });
  });
}

async function restoreCluster(
  { root, ...source }: Source,
  { cluster = "local", force, yes }: RestoreOptions,
): Promise<void> {
  requireControl(cluster);
  rejectOldCluster(`${STATE_ROOT}/${cluster}`);
  const progress = createProgress();
  await withClusterLock(cluster, async () => {
    const found = findCluster(cluster);
    const isResumed = root !== undefined && !force && found?.servers.some(({ dir }) => isUnfinished(dir));
    if (found !== undefined && !force && !isResumed) checkServersStopped(found);
    await withUnpacked(source, `${STATE_ROOT}/.restoring-${cluster}`, async (backup) => {
      const plan = found ?? (await choosePlan({ cluster, ...shapeOf(backup.manifest) }));
      if (!isResumed) await progress.step("restore servers", () => restoreServers(plan, backup, findPrograms()));
      const server = plan.servers[0]!;
      if (root !== undefined) replaceFileSync(`${server.dir}/${UNFINISHED}`, "");
      await up({ cluster }, progress);
      if (root !== undefined) await finish(adminAccess(plan), { root, server, hosts: plan.nodes }, yes);
      process.stdout.write(`cluster ${cluster} is restored ${sourceOf(backup.manifest)}\n`);
      process.stderr.write(REVIVED);
    });
  });
}

async function restoreMachine(
  source: Required<Source>,
  { dataDir, cgroup, force, yes, ...given }: RestoreOptions,
): Promise<void> {
  const dir = resolve(dataDir);
  const existing = readHostFile(dir);
  const name = given.name ?? existing?.name ?? defaultName();
  const address = given.address ?? existing?.address ?? (await defaultAddress());
  const server: Machine = { name, address, role: "server", withNode: true, dir, cgroup };
  const options = { name, address, dataDir, cgroup, withNode: true, install: true } as const;
  if (force || !isUnfinished(dir)) {
    checkNewNode(name, address);
    await setUp(options, "server", createProgress());
    await checkFirstStart(server, false, createProgress());
    await restoreState(source, server, force);
  }
  await startMachine(options, "server");
  await finish(await serverAccess(dir), { root: source.root, server, hosts: [server] }, yes);
  process.stdout.write("the cluster is restored; to join other machines: tri cluster token create\n");
}

async function restoreFile(source: Source, { name, address, dataDir: dir, force }: RestoreOptions): Promise<void> {
  if (name === undefined || address === undefined) {
    throw new TriremeError("BadRequest", "--name and --address must be used together");
  }
  await restoreState(source, { name, address, role: "server", dir, cgroup: "" }, force);
  process.stdout.write(`start it: tri server --data-dir ${dir} --name ${name} --address ${address}\n`);
}

async function restoreState({ root, ...source }: Source, server: Machine, force: boolean): Promise<void> {
  const { dir, name } = server;
  rejectOldCluster(dir);
  const existing = readHostFile(dir);
  checkReplaceable(dir, existing, force);
  await withUnpacked(source, `${dir}.restoring`, async (backup) => {
    if (existing !== undefined || existsSync(`${dir}/${UNFINISHED}`)) {
      // The processes of the node also receive new certificates. Its containers keep running.
      await stopProcesses(dir, ["monitor", "agent", "dns", "control", "store", "nats"]);
      deleteServerData(dir);
    }
    mkdirPrivate(dir);
    // A store without a host file is not from this command, so a repetition must not delete it.
    if (root !== undefined && !existsSync(`${dir}/store`)) replaceFileSync(`${dir}/${UNFINISHED}`, "");
    const withNode = server.withNode ?? existing?.withNode ?? (backup.manifest.facts["withNode"] === true || undefined);
    const { externalAddress, tlsSans, cloud } = existing ?? {};
    const host = { ...server, externalAddress, tlsSans, cloud, withNode };
    await restoreServer(host, backup.manifest.cluster, backup, findPrograms());
    process.stdout.write(`server ${name} is restored to ${dir} ${sourceOf(backup.manifest)}\n`);
    process.stderr.write(REVIVED);
  });
}

/** Whether an earlier command has restored the state, but not all data. The host file is written last. */
function isUnfinished(dir: string): boolean {
  return existsSync(`${dir}/${UNFINISHED}`) && readHostFile(dir) !== undefined;
}

async function finish(access: Access, cluster: RestoredCluster, yes: boolean): Promise<void> {
  const confirm = async (consequence: string): Promise<void> => {
    printNote(printable(consequence));
    if (yes || (await prompt("Continue?"))) return;
    throw cliError("not-confirmed", "not confirmed, so only the cluster's state is restored, and no volume", {
      fix: "once those machines are switched off, run the command again with --yes",
    });
  };
  await restoreData(access, cluster, confirm, createProgress()).finally(() => access.client.close());
  rmSync(`${cluster.server.dir}/${UNFINISHED}`);
}

async function withUnpacked<T>(source: BackupFile, staging: string, use: (backup: Unpacked) => Promise<T>): Promise<T> {
  try {
    return await use(await unpackBackup(source, staging));
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
}

function shapeOf({ facts }: Manifest): Pick<ClusterShape, "servers" | "nodes" | "small" | "combined"> {
  const shape = facts["shape"] as Partial<ClusterShape> | undefined;
  const listed = Array.isArray(facts["servers"]) ? facts["servers"].length : 1;
  return {
    servers: shape?.servers ?? listed,
    nodes: shape?.nodes ?? 0,
    small: shape?.small,
    combined: shape?.combined ?? 1,
  };
}

function sourceOf({ cluster, createdAt, revision }: Manifest): string {
  return `from the backup of cluster ${cluster} made at ${createdAt} (revision ${revision})`;
}
