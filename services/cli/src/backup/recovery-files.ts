import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { SECRETS, type Secret } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { sharedFolderOf, writePrivateFile } from "@trireme/pki";
import { ignoreNotFound } from "../access/access.ts";
import {
  RECOVERY_FILE,
  type RecoveryPrivate,
  type RecoveryPublic,
  createRecoveryKey,
  formatPublic,
  parsePublic,
  parseSecret,
} from "./recovery-key.ts";

/**
 * The public half of the recovery key, so that each server can save the cluster's state. Its writers can obtain the
 * servers' keys, so it is a Secret like the join tokens, which give the same access.
 */
const RECOVERY_SECRET = { namespace: "kube-system", name: "trireme-recovery" } as const;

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

/**
 * Returns the key for backups to the repository, and copies it between the cluster and these servers. `checkOwn` throws
 * if the key of these servers must not become that of the cluster.
 */
export async function syncRecoveryKey(
  client: ApiClient,
  pkiDirs: readonly string[],
  checkOwn?: (key: RecoveryPublic) => Promise<void>,
): Promise<RecoveryPublic | undefined> {
  const { namespace, name } = RECOVERY_SECRET;
  const stored = (await ignoreNotFound(client.resource<Secret>(SECRETS, namespace).get(name)))?.data?.[RECOVERY_FILE];
  if (stored === undefined) {
    const own = readRecoveryPublic(pkiDirs);
    if (own === undefined) return undefined;
    await checkOwn?.(own);
    await publishRecoveryKey(client, own);
    return own;
  }
  const key = parsePublic(Buffer.from(stored, "base64").toString(), `Secret ${namespace}/${name}`);
  for (const dir of pkiDirs.filter((one) => existsSync(sharedFolderOf(one))))
    writePrivateFile(recoveryFileOf(dir), formatPublic(key));
  return key;
}

export async function publishRecoveryKey(client: ApiClient, key: RecoveryPublic): Promise<void> {
  const data = { [RECOVERY_FILE]: Buffer.from(formatPublic(key)).toString("base64") };
  const body = { apiVersion: "v1", kind: "Secret", metadata: RECOVERY_SECRET, data };
  const secrets = client.resource<Secret>(SECRETS, RECOVERY_SECRET.namespace);
  await secrets.patch(RECOVERY_SECRET.name, { type: "apply", body, fieldManager: "tri", force: true });
}
