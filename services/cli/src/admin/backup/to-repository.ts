import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { errorFrom, reasonOf } from "@trireme/base";
import { Repository } from "@trireme/machine";
import { cliError } from "../../shared/errors/problem.ts";
import { type Credentials, PASSWORD, s3Credentials } from "../../projects/volumes/backup-settings.ts";
import type { RecoveryPublic } from "./recovery-key.ts";

/** File name of the cluster backup within each repository snapshot. */
const FILE = "cluster.backup";
/** Encrypted files share no data, so only these and the last one of each day are kept. */
const RECENT_STATES = 24;
/** The beginning of the user name of a restic key that is derived from a recovery key. */
const DERIVED = "trireme-recovery-";

/** A backup has the id of its key within these first bytes. */
const HEADER_BYTES = 512;

/** Writes a backup to `file`. `place` describes the final destination for use in messages. */
export type WriteBackup = (file: string, place: string) => Promise<void>;

export interface RepositoryPlace {
  readonly root: string;
  readonly credentials: Credentials;
  readonly path?: "cluster" | "images";
  /** The parent of the temporary folder. */
  readonly dir?: string;
}

/** Runs `work` with a part of a repository, by default that of the cluster's state, and with a temporary folder. */
export async function withRepository<T>(
  { root, credentials, path = "cluster", dir = tmpdir() }: RepositoryPlace,
  work: (repository: Repository, folder: string) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(resolve(dir, "trireme-backup-"));
  try {
    return await work(new Repository({ root, path, credentials, cacheDir: join(folder, "cache") }), folder);
  } catch (cause) {
    const reason = reasonOf(cause);
    if (reason !== "ResticFailed" && reason !== "RepositoryUnusable" && reason !== "WrongPassword") throw cause;
    const fix =
      reason === "WrongPassword"
        ? `the repository has other backups; run \`tri backup enable ${root}\` with their password in ${PASSWORD}`
        : undefined;
    throw cliError("backup-failed", errorFrom(cause).message, { place: root, fix, cause });
  } finally {
    await rm(folder, { recursive: true });
  }
}

/** For restores. A node may have written snapshots, so root's restic sees only the folder, which excludes its cache. */
export function readRepository<T>(
  place: RepositoryPlace,
  work: (repository: Repository, folder: string) => Promise<T>,
): Promise<T> {
  return withRepository(place, (repository, folder) => work(repository, join(folder, "files")));
}

/** The second password of the part with the cluster's state. That part has only files encrypted to the recovery key. */
function passwordOf({ raw }: RecoveryPublic): string {
  return createHash("sha256").update("trireme cluster repository\0").update(raw).digest("hex");
}

/**
 * Saves a cluster backup so that the recovery key alone opens it, and prunes expired ones. Returns the time of the
 * oldest one left.
 */
export function saveStateFile(
  place: RepositoryPlace,
  key: RecoveryPublic,
  keepDays: number,
  write: WriteBackup,
): Promise<number> {
  return withRepository(place, async (repository, folder) => {
    await write(join(folder, FILE), `${place.root}/cluster`);
    const keys = JSON.parse(await repository.run(["key", "list", "--json"])) as { id: string; userName: string }[];
    const user = DERIVED + key.id;
    if (!keys.some(({ userName }) => userName === user)) {
      const source = join(folder, "password");
      await writeFile(source, passwordOf(key));
      await repository.run(["key", "add", `--user=${user}`, `--new-password-file=${source}`], { mount: { source } });
    }
    // A restore selects the latest date, and a wrong clock may have dated the previous backup, or would date this one.
    const newest = (await repository.list())[0]?.at ?? 0;
    await repository.save(folder, FILE, { rereadsAll: true, at: Math.max(Date.now(), newest + 1000) });
    // Restic tries at most 20 keys.
    for (const { id } of keys.filter(({ userName }) => userName.startsWith(DERIVED) && userName !== user))
      await repository.run(["key", "remove", id]);
    // Counts the days that have a backup, so that a step of the clock costs one of them.
    const keep = [`--keep-last=${RECENT_STATES}`, `--keep-daily=${keepDays === -1 ? 36_500 : keepDays + 1}`];
    await repository.run(["forget", "--quiet", "--prune", "--group-by=host", ...keep]);
    return (await repository.list()).at(-1)!.at;
  });
}

/** Runs `work` with the newest cluster backup of a repository. */
export function withStateFile<T>(root: string, key: RecoveryPublic, work: (file: string) => Promise<T>): Promise<T> {
  const password = Buffer.from(passwordOf(key));
  const credentials = new Map([...s3Credentials(root, process.env), [PASSWORD, password]]);
  return readRepository({ root, credentials }, async (repository, folder) => {
    await repository.restore("latest", folder).catch((cause: unknown) => {
      if (reasonOf(cause) !== "WrongPassword") throw cause;
      throw cliError("wrong-recovery-key", `recovery key ${key.id} does not open the repository`, {
        place: root,
        fix: "use the cluster's newest key",
      });
    });
    return work(join(folder, FILE));
  });
}

/** Throws if the newest cluster backup is for another key, which may be the only one that the user has kept. */
export function checkKeyInUse(place: RepositoryPlace, { id }: RecoveryPublic): Promise<void> {
  return readRepository(place, async (repository, folder) => {
    if ((await repository.list()).length === 0) return;
    await repository.restore("latest", folder);
    const header = await buffer(createReadStream(join(folder, FILE), { end: HEADER_BYTES }));
    if (header.includes(id)) return;
    throw cliError("wrong-recovery-key", `the backups are not for this server's recovery key ${id}`, {
      place: place.root,
      fix: "run `tri cluster backup` on the server that has made them, or `tri cluster backup recovery-key --new`",
    });
  });
}
