import { existsSync, rmSync, writeFileSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { DEFAULT_RANGES, type Machine, PORTS, knownServers, readHostFile } from "@trireme/machine";
import { sharedFolderOf } from "@trireme/pki";
import { Command, Option } from "commander";
import { createBackup } from "../backup/create.ts";
import { readRecoveryPublic, replaceRecoveryKey } from "../backup/recovery-files.ts";
import { RECOVERY_FILE, type RecoveryPublic } from "../backup/recovery-key.ts";
import { backUpToRepository } from "../backup/to-repository.ts";
import { withPlace } from "../errors/classify.ts";
import { cliError } from "../errors/problem.ts";
import { findCluster, readCluster } from "../local/state.ts";
import { asAdministrator } from "./access-options.ts";
import { dataDirOption } from "./cluster-option.ts";

const BACKUP_HELP = `
The file contains a snapshot of the store and all keys of the servers, encrypted to the recovery
key. The first backup creates that key and prints its private half once; the servers store only the
public half. Write it down and keep it separate from the backups: both together give full access to
the cluster, and a backup cannot be restored without it.

Without FILE, the backup is saved with restic in the cluster setting backup.repository.`;

interface ServersOptions {
  readonly cluster?: string;
  readonly dataDir: string;
}

/** The servers of a cluster that are on this machine. */
interface Servers {
  readonly cluster: string;
  readonly hosts: readonly Pick<Machine, "dir" | "address">[];
  readonly facts: Readonly<Record<string, unknown>>;
}

/** Adds the options that select a local cluster or a server's data directory. */
export function withServers(command: Command): Command {
  return command
    .addOption(dataDirOption())
    .addOption(new Option("--cluster <name>", "name of a local cluster on this machine").env("TRIREME_CLUSTER"));
}

/** `backup FILE` and `backup recovery-key`. */
export function backupCommand(): Command {
  const command = withServers(
    new Command("backup")
      .description("write an encrypted backup of the cluster")
      .argument("[file]", "a new file (default: the backup repository)")
      .addHelpText("after", BACKUP_HELP),
  ).action(async (to: string | undefined, options: ServersOptions) => {
    const servers = serversOf(options);
    const pkiDirs = servers.hosts.map((host) => `${host.dir}/pki`);
    const known = readRecoveryPublic(pkiDirs);
    if (known !== undefined) {
      const write = async (file: string, place = file): Promise<void> => {
        process.stdout.write(await writeBackup(servers, known, { file, place }));
      };
      return to === undefined ? asAdministrator(options, ({ client }) => backUpToRepository(client, write)) : write(to);
    }
    if (to === undefined) {
      // Do not generate a key here: a scheduled backup would leak the private key into its log.
      throw cliError("not-found", "there is no recovery key yet", { fix: "run tri backup recovery-key --new" });
    }
    await replaceRecoveryKey(pkiDirs, async (key) => {
      const pending = { [RECOVERY_FILE]: Buffer.from(key.file).toString("base64") };
      const report = await writeBackup(servers, key.public, { file: to, place: to }, pending);
      await showKey(key, report).catch((thrown: unknown) => {
        // Delete the backup: it cannot be restored without the key.
        rmSync(to);
        throw thrown;
      });
    });
  });
  command.addCommand(
    withServers(
      new Command("recovery-key")
        .description("show the id of the current recovery key, or create a new key")
        .option("--new", "create a new key; existing backups still need their old key", false),
    ).action(async (_: object, sub: Command) => {
      // The parent command defines the same options and consumes them, so read them from there too.
      const options = sub.optsWithGlobals<ServersOptions & { new: boolean }>();
      const { hosts } = serversOf(options);
      const pkiDirs = hosts.map((host) => `${host.dir}/pki`);
      if (options.new) {
        await replaceRecoveryKey(pkiDirs, showKey);
        return;
      }
      const known = readRecoveryPublic(pkiDirs);
      process.stdout.write(
        known === undefined
          ? "there is no recovery key yet; the first tri backup creates one\n"
          : `backups are encrypted for recovery key ${known.id}\n`,
      );
    }),
  );
  return command;
}

/** Writes a backup and returns the line that reports it. */
async function writeBackup(
  { cluster, hosts, facts }: Servers,
  key: RecoveryPublic,
  { file, place }: { readonly file: string; readonly place: string },
  pending: Readonly<Record<string, string>> = {},
): Promise<string> {
  const about = { cluster, createdAt: new Date().toISOString(), facts };
  const sources = hosts.map(({ dir, address }) => ({
    pkiDir: `${dir}/pki`,
    store: `${address}:${PORTS.storeClient}`,
    pending,
  }));
  const { revision, bytes } = await withPlace(file, () => createBackup(file, sources, key, about));
  return `backup of cluster ${cluster} at revision ${revision}: ${place} (${bytes} bytes, recovery key ${key.id})\n`;
}

/** Prints a new key. Fails if stdout is closed or on a full disk. */
function showKey(key: { readonly typed: string; readonly public: RecoveryPublic }, report = ""): Promise<void> {
  const advice = "It is shown only this once; write it down and keep it separate from backups";
  const text = `recovery key ${key.public.id}. ${advice}:\n\n  ${key.typed}\n\n${report}`;
  return withPlace("stdout", () => writeFileSync(process.stdout.fd, text));
}

function serversOf({ cluster, dataDir }: ServersOptions): Servers {
  const isServer = existsSync(sharedFolderOf(`${dataDir}/pki`));
  if (cluster === undefined && isServer) return serverAt(dataDir);
  if (cluster === undefined && findCluster("local") === undefined) {
    throw cliError(
      "no-cluster",
      `no server to back up: ${dataDir} is not a server's data directory (--data-dir), and there is no local cluster (--cluster)`,
    );
  }
  const plan = readCluster(cluster ?? "local");
  const facts = { servers: addressesOf(plan.servers), ...DEFAULT_RANGES, shape: plan.shape };
  return { cluster: plan.name, hosts: plan.servers, facts };
}

function serverAt(dir: string): Servers {
  const file = readHostFile(dir);
  if (file === undefined) throw new TriremeError("NotFound", `${dir}/host.json is missing: no server has joined here`);
  const { cluster, address, serviceCidr, podCidr, nodePortRange, withNode } = file;
  return {
    cluster,
    hosts: [{ dir, address }],
    facts: { servers: knownServers(dir, file), serviceCidr, podCidr, nodePortRange, withNode },
  };
}

function addressesOf(hosts: readonly Pick<Machine, "name" | "address">[]): { name: string; address: string }[] {
  return hosts.map(({ name, address }) => ({ name, address }));
}
