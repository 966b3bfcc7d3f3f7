import { existsSync } from "node:fs";
// oxlint-disable-next-line no-restricted-imports -- discards a streamed backup if the keys have changed
import { open, rename, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import { readSharedFolder } from "@trireme/pki";
import { syncDirectory } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { type Manifest, backupFiles, packFiles } from "./archive.ts";
import { encrypt } from "./cipher.ts";
import { type RecoveryPublic, hasProofFor } from "./recovery-key.ts";
import type { SnapshotStream } from "./store-snapshot.ts";

/** Maximum attempts per server. A concurrent key rotation, which takes about a second, forces a retry. */
const MAX_ATTEMPTS = 3;

/** A server to back up. */
export interface BackupSource {
  /** Shared files to include that the server has not stored yet, in base64 by name. */
  readonly pending?: Readonly<Record<string, string>>;
  readonly pkiDir: string;
  /** Provides a snapshot of the store. Throws ServiceUnavailable if the next source should be tried. */
  readonly withSnapshot: <T>(use: (snapshot: SnapshotStream) => Promise<T>) => Promise<T>;
}

export interface BackupReport {
  readonly revision: number;
  readonly bytes: number;
}

/**
 * Writes a backup that is encrypted to the recovery key. Tries each source in turn.
 * Writes the file atomically, and fails if it already exists.
 */
export async function createBackup(
  file: string,
  sources: readonly BackupSource[],
  to: RecoveryPublic,
  about: Omit<Manifest, "format" | "revision">,
): Promise<BackupReport> {
  if (existsSync(file)) {
    throw cliError("file-exists", `${file} already exists`, { place: file });
  }
  const failures: string[] = [];
  for (const source of sources) {
    try {
      return await fromSource(file, source, to, about);
    } catch (thrown) {
      const error = errorFrom(thrown);
      if (error.code !== "ServiceUnavailable") throw error;
      failures.push(error.message);
    }
  }
  throw new TriremeError("ServiceUnavailable", `no server could be backed up: ${failures.join("; ")}`);
}

async function fromSource(
  file: string,
  source: BackupSource,
  to: RecoveryPublic,
  about: Omit<Manifest, "format" | "revision">,
): Promise<BackupReport> {
  const temporary = `${file}.${process.pid}.tmp`;
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const handle = await open(temporary, "wx", 0o600);
    try {
      const shared = readSharedFolder(source.pkiDir);
      const keys = { ...shared, ...source.pending };
      // A restore would reject the backup.
      if (!hasProofFor(to, keys)) {
        const message = `this server has no proof for the recovery key ${to.id}`;
        throw cliError("wrong-recovery-key", message, { fix: "run `tri cluster backup recovery-key --new`" });
      }
      const written = await source.withSnapshot(async ({ revision, pieces }) => {
        const files = backupFiles({ format: 1, ...about, revision }, keys, pieces);
        await writeFile(handle, encrypt(packFiles(files), to));
        return { revision, bytes: (await handle.stat()).size };
      });
      // A concurrent key rotation could encrypt Secrets in the snapshot with a key that is not in the backup.
      if (JSON.stringify(readSharedFolder(source.pkiDir)) !== JSON.stringify(shared)) continue;
      await handle.sync();
      await rename(temporary, file);
      await syncDirectory(dirname(file));
      return written;
    } finally {
      await handle.close();
      await rm(temporary, { force: true });
    }
  }
  throw new TriremeError("Conflict", "the servers' keys kept changing during the backup", { fix: "try again" });
}
