import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { sharedFolderOf, writePrivateFile } from "@trireme/pki";
import {
  RECOVERY_FILE,
  type RecoveryPrivate,
  type RecoveryPublic,
  createRecoveryKey,
  parsePublic,
  parseSecret,
} from "./recovery-key.ts";

export function recoveryFileOf(pkiDir: string): string {
  return `${sharedFolderOf(pkiDir)}/${RECOVERY_FILE}`;
}

/** Returns the public key from the first server that has one; undefined if none was created. */
export function readRecoveryPublic(pkiDirs: readonly string[]): RecoveryPublic | undefined {
  const file = pkiDirs.map(recoveryFileOf).find((path) => existsSync(path));
  return file === undefined ? undefined : parsePublic(readFileSync(file, "utf8"), file);
}

/** Reads a private key from a file, or from stdin for `-`. `option` names the file's option in errors. */
export function readSecret(file: string, option: string): RecoveryPrivate {
  if (file !== "-" && !existsSync(file)) throw new TriremeError("NotFound", `no such file: ${file} (${option})`);
  return parseSecret(readFileSync(file === "-" ? 0 : file, "utf8"));
}

/** Stores the public half of a new recovery key on the servers. The key takes effect only if `deliver` succeeds. */
export async function replaceRecoveryKey(
  pkiDirs: readonly string[],
  deliver: (key: RecoveryPrivate & { readonly file: string }) => Promise<void>,
): Promise<void> {
  const folders = pkiDirs.filter((dir) => existsSync(sharedFolderOf(dir)));
  if (folders.length === 0) throw new TriremeError("NotFound", `no server keys in ${pkiDirs.join(", ")}`);
  const key = createRecoveryKey();
  const staged = (dir: string): string => `${dir}/${RECOVERY_FILE}.${process.pid}`;
  try {
    // Stage the files first, so that a full disk is detected before the key is shown.
    for (const dir of folders) writePrivateFile(staged(dir), key.file);
    await deliver(key);
    for (const dir of folders) renameSync(staged(dir), recoveryFileOf(dir));
  } finally {
    for (const dir of folders) rmSync(staged(dir), { force: true });
  }
}
