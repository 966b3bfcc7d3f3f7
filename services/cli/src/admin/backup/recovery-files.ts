// oxlint-disable-next-line no-restricted-imports -- stages several files
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { SECRETS, type Secret } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { readSharedFolder, sharedFolderOf, writePrivateFile, writeSharedFolder } from "@trireme/pki";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import {
  PROOF_FILE,
  RECOVERY_FILE,
  type RecoveryPrivate,
  type RecoveryPublic,
  type SharedFiles,
  createRecoveryKey,
  parsePublic,
  parseSecret,
  serverFilesOf,
} from "./recovery-key.ts";

/**
 * The public half and the proof of the recovery key, so that each server can save the cluster's state. Its writers can
 * obtain the servers' keys, so it is a Secret like the join tokens, which give the same access.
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

/** Reads a private key from a file, or from stdin for `-`. */
export function readSecret(file: string): RecoveryPrivate {
  if (file !== "-" && !existsSync(file))
    throw cliError("file-not-found", `no such file: ${file} (--recovery-key-file)`, { place: file });
  return parseSecret(readFileSync(file === "-" ? 0 : file, "utf8"));
}

/** Stores the files of a new recovery key on the servers. The key takes effect only if `deliver` succeeds. */
export async function replaceRecoveryKey(
  pkiDirs: readonly string[],
  deliver: (key: RecoveryPrivate) => Promise<void>,
): Promise<void> {
  const folders = pkiDirs.filter((dir) => existsSync(sharedFolderOf(dir)));
  if (folders.length === 0) throw new TriremeError("NotFound", `no server keys in ${pkiDirs.join(", ")}`);
  const key = createRecoveryKey();
  const files = Object.entries(serverFilesOf(key)).flatMap(([name, base64]) =>
    folders.map((dir) => ({ staged: `${dir}/${name}.${process.pid}`, path: `${sharedFolderOf(dir)}/${name}`, base64 })),
  );
  try {
    // Stage the files first, so that a full disk is detected before the key is shown.
    for (const { staged, base64 } of files) writePrivateFile(staged, atob(base64));
    await deliver(key);
    for (const { staged, path } of files) renameSync(staged, path);
  } finally {
    for (const { staged } of files) rmSync(staged, { force: true });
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
  const stored = (await ignoreNotFound(client.resource<Secret>(SECRETS, namespace).get(name)))?.data;
  if (stored?.[RECOVERY_FILE] === undefined) {
    const own = readRecoveryPublic(pkiDirs);
    if (own === undefined) return undefined;
    await checkOwn?.(own);
    await publishRecoveryKey(client, readSharedFolder(pkiDirs.find((dir) => existsSync(recoveryFileOf(dir)))!));
    return own;
  }
  const key = parsePublic(atob(stored[RECOVERY_FILE]), `Secret ${namespace}/${name}`);
  for (const dir of pkiDirs.filter((one) => existsSync(sharedFolderOf(one))))
    writeSharedFolder(dir, recoveryFilesIn(stored));
  return key;
}

function recoveryFilesIn(files: SharedFiles): SharedFiles {
  return Object.fromEntries(Object.entries(files).filter(([name]) => name === RECOVERY_FILE || name === PROOF_FILE));
}

export async function publishRecoveryKey(client: ApiClient, files: SharedFiles): Promise<void> {
  const body = { apiVersion: "v1", kind: "Secret", metadata: RECOVERY_SECRET, data: recoveryFilesIn(files) };
  const secrets = client.resource<Secret>(SECRETS, RECOVERY_SECRET.namespace);
  await secrets.patch(RECOVERY_SECRET.name, { type: "apply", body, fieldManager: "tri", force: true });
}
