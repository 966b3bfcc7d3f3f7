import { createReadStream, existsSync, rmSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { TriremeError, hasCode } from "@trireme/base";
import { DEFAULT_RANGES, type Machine, PORTS, knownServers, readHostFile } from "@trireme/machine";
import { backupsDisabled } from "@trireme/operations";
import { sharedFolderOf } from "@trireme/pki";
import { Command, Option } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { checkVersions } from "../../admin/backup/bucket-versions.ts";
import { type BackupSource, createBackup } from "../../admin/backup/create.ts";
import { type Schedule, backUpVolumes, configurePeers, configureRepository } from "../../admin/backup/enable.ts";
import {
  publishRecoveryKey,
  readRecoveryPublic,
  replaceRecoveryKey,
  syncRecoveryKey,
} from "../../admin/backup/recovery-files.ts";
import { type RecoveryPrivate, type RecoveryPublic, serverFilesOf } from "../../admin/backup/recovery-key.ts";
import {
  describeSettings,
  patchSettings,
  readBackupSettings,
  readCredentials,
} from "../../projects/volumes/backup-settings.ts";
import { type StoreHost, newestServer, withStoreFiles } from "../../admin/backup/store-files.ts";
import { withSnapshot } from "../../admin/backup/store-snapshot.ts";
import { type WriteBackup, checkKeyInUse } from "../../admin/backup/to-repository.ts";
import { withPlace } from "../../shared/errors/classify.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { STATE_ROOT, findCluster, readCluster } from "../../lab/local/state.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { createProgress } from "../../shared/progress.ts";
import { saveState } from "../../admin/recovery/save-state.ts";
import { describeVolumes, listVolumes } from "../../projects/volumes/list.ts";
import { type AccessOptions, asAdministrator, withAccess } from "../options/access-options.ts";
import { dataDirOption } from "../options/cluster-option.ts";
import { installPrograms } from "../../checkout/install.ts";
import { backupWarnings, verificationLines } from "../../projects/volumes/backup-notice.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { prefersOtherContext } from "../options/target.ts";

const BACKUP_HELP = `
The file contains a snapshot of the store and all keys of the servers, encrypted to the recovery
key. The first backup creates that key and prints its private half once; the servers do not store
that half. Write it down and keep it separate from the backups: both together give full access to
the cluster, and a backup cannot be restored without it. The file is a tar archive in the age
format: \`age -d -i KEY FILE | tar x\` opens it.

If the store is stopped or has no quorum, the backup is made from the server's files, with a warning.
Without FILE, the backup is saved in the repository that \`tri backup enable\` has selected.`;

const ENABLE_HELP = `
Run it on a server, or for a local cluster. Without REPOSITORY, each volume is copied to another
node, now and every hour. With it, the volumes and the cluster's state are saved there, by default
at 02:00 UTC. Run both for two copies on one schedule. Each machine needs restic, rclone and rsync.

The password of REPOSITORY is that of RESTIC_PASSWORD, or the stored one, or a new one that is
printed once. S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Only servers get these.`;

interface ServersOptions {
  readonly cluster?: string;
  readonly dataDir: string;
}

/** The servers of a cluster that are on this machine. */
interface Servers {
  readonly cluster: string;
  readonly hosts: readonly Pick<Machine, "dir" | "name" | "address">[];
  readonly facts: Readonly<Record<string, unknown>>;
  /** Undefined for a local cluster. */
  readonly dataDir?: string;
}

/** Adds the options that select a local cluster or a server's data directory. */
export function withServers(command: Command): Command {
  return command
    .addOption(dataDirOption())
    .addOption(new Option("--cluster <name>", "name of a local cluster on this machine").env("TRIREME_CLUSTER"));
}

/** `cluster backup FILE` and `cluster backup recovery-key`. */
export function backupCommand(): Command {
  const command = withServers(
    new Command("backup")
      .description("write an encrypted backup of the cluster's state, without the volumes")
      .argument("[file]", "a new file (default: the backup repository)")
      .addHelpText("after", BACKUP_HELP),
  ).action(async (to: string | undefined, options: ServersOptions) => {
    const servers = serversOf(options);
    const pkiDirs = servers.hosts.map((host) => `${host.dir}/pki`);
    if (to === undefined) {
      await installPrograms(["restic"], createProgress());
      return inCluster(servers, options, (client) => backUpToRepository(client, servers));
    }
    const known = readRecoveryPublic(pkiDirs);
    const writeFirst = async (key: RecoveryPrivate): Promise<void> => {
      const report = await writeBackup(servers, key.public, { file: to, place: to }, serverFilesOf(key));
      await showKey(key, report).catch((thrown: unknown) => {
        // Delete the backup: it cannot be restored without the key.
        rmSync(to);
        throw thrown;
      });
    };
    await (known === undefined ? replaceRecoveryKey(pkiDirs, writeFirst) : writer(servers, known)(to, to));
    // `tri backup shop` also arrives here.
    printNote("The file has no volumes. `tri backup now` backs up those of a project.");
  });
  command.addCommand(
    withServers(
      new Command("recovery-key")
        .description("show the id of the current recovery key, or create a new key")
        .option("--new", "create a new key; existing backups still need their old key", false),
    ).action(async (_: object, sub: Command) => {
      // The parent command defines the same options and consumes them, so read them from there too.
      const options = sub.optsWithGlobals<ServersOptions & { new: boolean }>();
      const servers = serversOf(options);
      const pkiDirs = servers.hosts.map((host) => `${host.dir}/pki`);
      if (options.new) {
        await inCluster(servers, options, async (client) => {
          const { repository } = await readBackupSettings(client);
          await createSharedKey(client, pkiDirs);
          if (repository !== "") await backUpToRepository(client, servers);
        });
        return;
      }
      const known = readRecoveryPublic(pkiDirs);
      process.stdout.write(
        known === undefined
          ? "there is no recovery key yet; the first tri cluster backup creates one\n"
          : `backups are encrypted for recovery key ${known.id}\n`,
      );
    }),
  );
  return command;
}

/** The subcommands of `backup` that concern all projects. */
export function scheduleCommands(): Command[] {
  return [enableCommand(), disableCommand(), statusCommand()];
}

function enableCommand(): Command {
  const command = new Command("enable")
    .description("back up the volumes and the cluster's state, now and on a schedule")
    .argument("[repository]", "a directory that all servers mount, or s3:https://HOST/BUCKET (default: other nodes)")
    .option("--schedule <cron>", 'when volumes are saved, in UTC, or "none"')
    .addOption(new Option("--every <interval>", "instead of --schedule: from 1m to 24h").conflicts("schedule"))
    .option("--keep-days <days>", "days after which backups are deleted, or -1 (default: 30)")
    .addHelpText("after", ENABLE_HELP);
  return withServers(command).action(async (given: string | undefined) => {
    const options = command.optsWithGlobals<ServersOptions & Schedule>();
    const repository = given === undefined || given.includes(":") ? given?.replace(/\/+$/, "") : resolve(given);
    const servers = serversOf(options, `run it on a server: ssh root@SERVER tri backup enable ${given ?? ""}`.trim());
    const pkiDirs = servers.hosts.map((host) => `${host.dir}/pki`);
    const progress = createProgress();
    await installPrograms(["restic", "rclone", "rsync"], progress);
    await inCluster(servers, options, async (client) => {
      if (repository === undefined) await configurePeers(client, options);
      else {
        const { isCreated } = await configureRepository(client, repository, options);
        if (isCreated) printLine(`created a new repository in ${repository}`);
        if (repository.startsWith("s3:")) progress.note(await checkVersions(repository, await readCredentials(client)));
        if (repository.startsWith("/") && servers.dataDir !== undefined)
          progress.note(
            `warning: mount ${repository} only on servers: a node that can mount it can delete all backups`,
          );
        if ((await syncRecoveryKey(client, pkiDirs)) === undefined) await createSharedKey(client, pkiDirs);
        await backUpToRepository(client, servers);
      }
      await backUpVolumes(client, progress);
      process.stdout.write(describeSettings(await readBackupSettings(client), Date.now()));
    });
  });
}

function disableCommand(): Command {
  const command = new Command("disable").description("stop all backups; the existing ones are kept");
  return withServers(command).action(async () => {
    const options = command.optsWithGlobals<ServersOptions>();
    const servers = serversOf(options, "run it on a server: ssh root@SERVER tri backup disable");
    await inCluster(servers, options, (client) =>
      patchSettings(client, { data: { "backup.repository": null, "backup.peers": null } }),
    );
    process.stdout.write("Backups are disabled. The repository and its stored password are kept.\n");
  });
}

function statusCommand(): Command {
  const command = new Command("status").description("show the repository and the age of each backup");
  return withAccess(command).action(() =>
    asAdministrator(command.optsWithGlobals<AccessOptions>(), async ({ client }) => {
      process.stdout.write(describeSettings(await readBackupSettings(client), Date.now()));
      process.stdout.write(`\n${describeVolumes(await listVolumes(client), Date.now())}`);
      for (const line of [...(await verificationLines(client)), ...(await backupWarnings(client))]) printLine(line);
    }),
  );
}

/** Runs `work` in the cluster of these servers, whatever the current context is. */
function inCluster(
  servers: Servers,
  options: ServersOptions,
  work: (client: Access["client"]) => Promise<void>,
): Promise<void> {
  const cluster = servers.dataDir === undefined ? servers.cluster : undefined;
  return asAdministrator({ ...options, cluster }, ({ client }) => work(client));
}

function createSharedKey(client: Access["client"], pkiDirs: readonly string[]): Promise<void> {
  return replaceRecoveryKey(pkiDirs, (key) => showKey(key).then(() => publishRecoveryKey(client, serverFilesOf(key))));
}

async function backUpToRepository(client: Access["client"], servers: Servers): Promise<void> {
  const pkiDirs = servers.hosts.map((host) => `${host.dir}/pki`);
  const { repository: root, keepDays } = await readBackupSettings(client);
  if (root === "") throw backupsDisabled();
  const place = { root, credentials: await readCredentials(client), dir: servers.hosts[0]!.dir };
  const key = await syncRecoveryKey(client, pkiDirs, (own) => checkKeyInUse(place, own));
  if (key === undefined) {
    // Do not generate a key here: a scheduled backup would leak the private key into its log.
    throw cliError("not-found", "there is no recovery key yet", {
      fix: "run `tri backup enable REPOSITORY`, which creates one",
    });
  }
  await saveState(client, place, key, keepDays, writer(servers, key));
}

function writer(servers: Servers, key: RecoveryPublic): WriteBackup {
  return async (file, place) => void process.stdout.write(await writeBackup(servers, key, { file, place }));
}

/** Writes a backup and returns the line that reports it. */
async function writeBackup(
  { cluster, hosts, facts }: Servers,
  key: RecoveryPublic,
  { file, place }: { readonly file: string; readonly place: string },
  pending: Readonly<Record<string, string>> = {},
): Promise<string> {
  const about = { cluster, createdAt: new Date().toISOString(), facts };
  const fromMembers = hosts.map(({ dir, address }): BackupSource => {
    const pkiDir = `${dir}/pki`;
    return { pkiDir, pending, withSnapshot: (use) => withSnapshot(`${address}:${PORTS.storeClient}`, pkiDir, use) };
  });
  const { revision, bytes } = await withPlace(file, () =>
    createBackup(file, fromMembers, key, about).catch(async (thrown: unknown) => {
      if (!hasCode(thrown, "ServiceUnavailable")) throw thrown;
      const host = await newestServer(hosts, findPrograms());
      if (host === undefined) throw thrown;
      return createBackup(file, [{ pkiDir: `${host.dir}/pki`, pending, withSnapshot: fromFiles(host) }], key, about);
    }),
  );
  // The store's revision tells two files apart. Beside the backups of projects, it would look like one of theirs.
  const state = place === file ? ` at revision ${revision} of its store` : "";
  return `backup of cluster ${cluster}${state}: ${place} (${bytes} bytes, recovery key ${key.id})\n`;
}

function fromFiles(host: StoreHost): BackupSource["withSnapshot"] {
  return (use) =>
    withStoreFiles(host, findPrograms(), ({ revision, writtenAt }, file) => {
      createProgress().note(
        `warning: the store is stopped or has no quorum, so the backup is made from the files of ${host.name}, ` +
          `last written at ${writtenAt}. It lacks any writes that only other servers have`,
      );
      return use({ revision, pieces: createReadStream(file) });
    });
}

/** Prints a new key. Fails if stdout is closed or on a full disk. */
function showKey(key: RecoveryPrivate, report = ""): Promise<void> {
  const advice = "It is shown only this once; write it down and keep it separate from backups";
  const text = `recovery key ${key.public.id}. ${advice}:\n\n  ${key.identity}\n\n${report}`;
  return withPlace("stdout", () => writeFileSync(process.stdout.fd, text));
}

function serversOf({ cluster, dataDir }: ServersOptions, fix?: string): Servers {
  const isServer = existsSync(sharedFolderOf(`${dataDir}/pki`));
  if (cluster === undefined && isServer) return serverAt(dataDir);
  if (cluster === undefined && findCluster("local") === undefined) {
    throw cliError(
      "no-cluster",
      `no server to back up: ${dataDir} is not a server's data directory (--data-dir), and there is no local cluster (--cluster)`,
      { fix },
    );
  }
  if (cluster === undefined && prefersOtherContext()) {
    throw cliError("usage", "this command acts on the servers of this machine, but the current context is elsewhere", {
      fix: "run it on a server of that cluster, or add --cluster local for the local cluster",
    });
  }
  const plan = readCluster(cluster ?? "local");
  const facts = { servers: addressesOf(plan.servers), ...DEFAULT_RANGES, ...plan.ranges, shape: plan.shape };
  return { cluster: plan.name, hosts: plan.servers, facts };
}

function serverAt(dir: string): Servers {
  const file = readHostFile(dir);
  if (file === undefined) throw new TriremeError("NotFound", `${dir}/host.json is missing: no server has joined here`);
  const { cluster, name, address, serviceCidr, podCidr, nodePortRange, withNode } = file;
  const local = resolve(dir) === `${STATE_ROOT}/${cluster}/hosts/${name}` ? findCluster(cluster) : undefined;
  return {
    cluster,
    dataDir: dir,
    hosts: [{ dir, name, address }],
    facts: { servers: knownServers(dir, file), serviceCidr, podCidr, nodePortRange, withNode, shape: local?.shape },
  };
}

function addressesOf(hosts: readonly Pick<Machine, "name" | "address">[]): { name: string; address: string }[] {
  return hosts.map(({ name, address }) => ({ name, address }));
}
