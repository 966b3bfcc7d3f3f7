import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { type FileHandle, open, rm } from "node:fs/promises";
import { TriremeError } from "@trireme/base";
import { isOfOldRelease, mkdirPrivate } from "@trireme/pki";
import { cliError } from "../../shared/errors/problem.ts";
import {
  type ArchiveFile,
  MANIFEST_FILE,
  type Manifest,
  notABackup,
  partName,
  unpackFiles,
  unsupported,
} from "./archive.ts";
import { AGE_MAGIC, decrypt } from "./cipher.ts";
import { PROOF_FILE, type RecoveryPrivate } from "./recovery-key.ts";

/** Size limit for shared files. These are keys and certificates, normally a few kilobytes each. */
const MAX_SHARED_BYTES = 1024 * 1024;

/** Matches a plain name only, which prevents path traversal on restore. */
const SHARED_FILE = /^shared\/([a-z0-9][a-z0-9.-]*)$/;

/** The content of a backup. */
export interface Unpacked {
  readonly manifest: Manifest;
  /** Base64-encoded key files shared by all servers, by file name. */
  readonly shared: Readonly<Record<string, string>>;
  /** Path of the store's snapshot. */
  readonly storeFile: string;
}

export interface BackupFile {
  readonly file: string;
  readonly secret: RecoveryPrivate;
}

/**
 * Decrypts a backup to the directory `staging`, which the caller has to delete. A wrong key, or a damaged or forged
 * file, is detected before the restore changes anything.
 */
export async function unpackBackup({ file, secret }: BackupFile, staging: string): Promise<Unpacked> {
  if (!existsSync(file)) throw cliError("file-not-found", `no such file: ${file}`, { place: file });
  await rm(staging, { recursive: true, force: true });
  mkdirPrivate(staging);
  const storeFile = `${staging}/store.snapshot`;
  await using input = await open(file);
  await using store = await open(storeFile, "wx", 0o600);
  let manifest: Manifest | undefined;
  const shared: Record<string, string> = {};
  let sharedBytes = 0;
  let parts = 0;
  for await (const { name, content } of await readFiles(input, secret)) {
    const sharedName = SHARED_FILE.exec(name)?.[1];
    if (manifest === undefined) {
      if (name !== MANIFEST_FILE) throw notABackup();
      manifest = JSON.parse(content.toString()) as Manifest;
      if (manifest.format !== 1) throw unsupported(`format ${String(manifest.format)} is not supported, expected 1`);
    } else if (name === partName(parts)) {
      if (parts === 0) checkOrigin(shared, secret);
      await store.appendFile(content);
      parts += 1;
    } else if (sharedName !== undefined) {
      sharedBytes += content.length;
      if (sharedBytes > MAX_SHARED_BYTES) throw new TriremeError("Invalid", "the backup's keys are too large");
      shared[sharedName] = content.toString("base64");
    } else {
      // Reject unknown files. They may come from a newer release, and skipping them could lose data.
      throw unsupported(`unexpected file "${name}"`);
    }
  }
  if (manifest === undefined || parts === 0) throw notABackup();
  await store.sync();
  return { manifest, storeFile, shared };
}

function checkOrigin({ "ca.crt": ca, [PROOF_FILE]: proof = "" }: Unpacked["shared"], secret: RecoveryPrivate): void {
  if (ca !== undefined && isOfOldRelease(atob(ca))) throw oldBackup();
  // Compare hashes, so that the duration reveals nothing about the proof.
  if (hash("sha256", atob(proof)) === hash("sha256", secret.proof)) return;
  throw cliError("invalid-backup", "the backup has no proof that a server of the cluster wrote it, and may be forged", {
    fix: "use another copy",
  });
}

function oldBackup(): Error {
  return cliError("invalid-backup", "the backup is of a cluster that Trireme 0.4.0 or earlier created", {
    fix: "restore it with that version, and move its projects to a new cluster (docs/reference/upgrading.md)",
  });
}

async function readFiles(input: FileHandle, secret: RecoveryPrivate): Promise<AsyncIterable<ArchiveFile>> {
  const start = (await input.read({ buffer: Buffer.alloc(AGE_MAGIC.length), position: 0 })).buffer.toString("latin1");
  if (start !== AGE_MAGIC) throw notABackup();
  const { size } = await input.stat();
  return unpackFiles(decrypt(input.createReadStream({ autoClose: false }), size, secret));
}
