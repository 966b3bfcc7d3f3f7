import { existsSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { DEFAULT_RANGES, type Machine, PORTS, knownServers, readHostFile } from "@trireme/machine";
import { sharedFolderOf } from "@trireme/pki";
import { Command, Option } from "commander";
import { createBackup } from "../backup/create.ts";
import { readRecoveryPublic, replaceRecoveryKey } from "../backup/recovery-files.ts";
import { backUpToRepository } from "../backup/to-repository.ts";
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
    if (known === undefined && to === undefined) {
      // Do not generate a key here: a scheduled backup would leak the private key into its log.
      throw new TriremeError("NotFound", "there is no recovery key yet: run tri backup recovery-key --new");
    }
    const key = known ?? showNewKey(pkiDirs);
    const about = { cluster: servers.cluster, createdAt: new Date().toISOString(), facts: servers.facts };
    const sources = servers.hosts.map((host) => ({
      pkiDir: `${host.dir}/pki`,
      store: `${host.address}:${PORTS.storeClient}`,
    }));
    const write = async (file: string, place = file): Promise<void> => {
      const { revision, bytes } = await createBackup(file, sources, key, about);
      process.stdout.write(
        `backup of cluster ${servers.cluster} at revision ${revision}: ${place} (${bytes} bytes, recovery key ${key.id})\n`,
      );
    };
    if (to !== undefined) return write(to);
    await asAdministrator(options, ({ client }) => backUpToRepository(client, write));
  });
  command.addCommand(
    withServers(
      new Command("recovery-key")
        .description("show the id of the current recovery key, or create a new key")
        .option("--new", "create a new key; existing backups still need their old key", false),
    ).action((_: object, sub: Command) => {
      // The parent command has the same options and consumes them.
      const options = sub.optsWithGlobals<ServersOptions & { new: boolean }>();
      const { hosts } = serversOf(options);
      const pkiDirs = hosts.map((host) => `${host.dir}/pki`);
      if (options.new) {
        showNewKey(pkiDirs);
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

function showNewKey(pkiDirs: readonly string[]): ReturnType<typeof replaceRecoveryKey>["public"] {
  const made = replaceRecoveryKey(pkiDirs);
  process.stdout.write(
    `recovery key ${made.public.id}. It is shown only this once; write it down and keep it separate from backups:\n\n` +
      `  ${made.typed}\n\n`,
  );
  return made.public;
}

function serversOf({ cluster, dataDir }: ServersOptions): Servers {
  const isServer = existsSync(sharedFolderOf(`${dataDir}/pki`));
  if (cluster === undefined && isServer) return serverAt(dataDir);
  if (cluster === undefined && findCluster("local") === undefined) {
    throw new TriremeError(
      "NotFound",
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
