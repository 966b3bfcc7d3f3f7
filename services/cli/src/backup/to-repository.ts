import { CLUSTER_SAVED } from "@trireme/extensions";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { Repository } from "@trireme/machine";
import { CliError, cliError } from "../errors/problem.ts";
import {
  type Credentials,
  PASSWORD,
  backupsDisabled,
  patchSettings,
  readBackupSettings,
  readCredentials,
} from "../volumes/backup-settings.ts";

/** File name of the cluster backup within each repository snapshot. */
const FILE = "cluster.backup";

/** Writes a backup to `file`. `place` describes the final destination for use in messages. */
export type WriteBackup = (file: string, place: string) => Promise<void>;

/** Runs `work` with the part of a repository that holds the cluster's state, and with a temporary folder. */
export async function withRepository<T>(
  root: string,
  credentials: Credentials,
  work: (repository: Repository, folder: string) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), "trireme-backup-"));
  try {
    return await work(new Repository({ root, path: "cluster", credentials, cacheDir: join(folder, "cache") }), folder);
  } catch (cause) {
    if (cause instanceof CliError || !(cause instanceof TriremeError) || !/restic|repository/i.test(cause.message))
      throw cause;
    const fix = /wrong password/.test(cause.message)
      ? `the repository has other backups; run \`tri backup enable ${root}\` with their password in ${PASSWORD}`
      : undefined;
    throw cliError("backup-failed", cause.message, { place: root, fix, cause });
  } finally {
    await rm(folder, { recursive: true });
  }
}

/** Saves a cluster backup in the repository, and prunes expired ones. */
export async function backUpToRepository(client: ApiClient, write: WriteBackup): Promise<void> {
  const { repository: root, keepDays } = await readBackupSettings(client);
  if (root === "") throw backupsDisabled();
  await withRepository(root, await readCredentials(client), async (repository, folder) => {
    await write(join(folder, FILE), `${root}/cluster`);
    await repository.save(folder, FILE);
    await patchSettings(client, { metadata: { annotations: { [CLUSTER_SAVED]: new Date().toISOString() } } });
    await repository.prune(keepDays);
  });
}
