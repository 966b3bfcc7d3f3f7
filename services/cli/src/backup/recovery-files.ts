import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { sharedFolderOf, writePrivateFile } from "@trireme/pki";
import { RECOVERY_FILE, type RecoveryPublic, createRecoveryKey, parsePublic } from "./recovery-key.ts";

export function recoveryFileOf(pkiDir: string): string {
  return `${sharedFolderOf(pkiDir)}/${RECOVERY_FILE}`;
}

/** Returns the public key from the first server that has one; undefined if none was created. */
export function readRecoveryPublic(pkiDirs: readonly string[]): RecoveryPublic | undefined {
  const file = pkiDirs.map(recoveryFileOf).find((path) => existsSync(path));
  return file === undefined ? undefined : parsePublic(readFileSync(file, "utf8"), file);
}

/** Stores the public half of a new recovery key on the servers. The key takes effect only if `deliver` succeeds. */
export async function replaceRecoveryKey(
  pkiDirs: readonly string[],
  deliver: (key: { readonly typed: string; readonly file: string; readonly public: RecoveryPublic }) => Promise<void>,
): Promise<void> {
  const folders = pkiDirs.filter((dir) => existsSync(sharedFolderOf(dir)));
  if (folders.length === 0) throw new TriremeError("NotFound", `no server keys in ${pkiDirs.join(", ")}`);
  const { typed, file } = createRecoveryKey();
  const staged = (dir: string): string => `${dir}/${RECOVERY_FILE}.${process.pid}`;
  try {
    // Stage the files first, so that a full disk is detected before the key is shown.
    for (const dir of folders) writePrivateFile(staged(dir), file);
    await deliver({ typed, file, public: parsePublic(file, RECOVERY_FILE) });
    for (const dir of folders) renameSync(staged(dir), recoveryFileOf(dir));
  } finally {
    for (const dir of folders) rmSync(staged(dir), { force: true });
  }
}
