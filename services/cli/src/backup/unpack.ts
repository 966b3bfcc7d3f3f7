import { createReadStream, existsSync } from "node:fs";
import { type FileHandle, open, rm } from "node:fs/promises";
import { TriremeError } from "@trireme/base";
import { mkdirPrivate } from "@trireme/pki";
import { ArchiveReader, type Manifest } from "./archive.ts";
import { BackupDecryptor } from "./cipher.ts";
import { SHARED_PREFIX, STORE_FILE } from "./create.ts";
import type { RecoveryPrivate } from "./recovery-key.ts";

/** Size limit for shared files. These are keys and certificates, normally a few kilobytes each. */
const MAX_SHARED_BYTES = 1024 * 1024;

/** The content of a backup. */
export interface Unpacked {
  readonly manifest: Manifest;
  /** Base64-encoded key files shared by all servers, by file name. */
  readonly shared: Readonly<Record<string, string>>;
  /** Path of the store's snapshot. */
  readonly storeFile: string;
}

/**
 * Decrypts a backup to the directory `staging`, which the caller has to delete. A wrong key or a damaged file is
 * detected before the restore changes anything.
 */
export async function unpackBackup(file: string, secret: RecoveryPrivate, staging: string): Promise<Unpacked> {
  if (!existsSync(file)) throw new TriremeError("NotFound", `no such file: ${file}`);
  await rm(staging, { recursive: true, force: true });
  mkdirPrivate(staging);
  const storeFile = `${staging}/${STORE_FILE}`;
  const store = await open(storeFile, "wx", 0o600);
  try {
    const contents = new Contents();
    const opener = new BackupDecryptor(secret);
    const reader = new ArchiveReader(contents);
    for await (const piece of createReadStream(file) as AsyncIterable<Buffer>) {
      reader.push(opener.push(piece));
      await drain(contents, store);
    }
    reader.push(opener.finish());
    reader.finish();
    await drain(contents, store);
    await store.sync();
    const { manifest, shared } = contents;
    if (manifest === undefined || !contents.hasStore) {
      throw new TriremeError("Invalid", `${file}: not a tri backup: store data or keys are missing`);
    }
    const texts = [...shared].map(([name, parts]) => [name, Buffer.concat(parts).toString("base64")] as const);
    return { manifest, storeFile, shared: Object.fromEntries(texts) };
  } finally {
    await store.close();
  }
}

async function drain(contents: Contents, store: FileHandle): Promise<void> {
  for (const piece of contents.storePieces.splice(0)) {
    for (let done = 0; done < piece.length;) done += (await store.write(piece, done)).bytesWritten;
  }
}

class Contents {
  manifest: Manifest | undefined;
  readonly shared = new Map<string, Buffer[]>();
  readonly storePieces: Buffer[] = [];
  hasStore = false;
  private into: Buffer[] = [];
  private sharedBytes = 0;

  onManifest(manifest: Manifest): void {
    this.manifest = manifest;
  }

  onFile(name: string): void {
    if (name === STORE_FILE) {
      this.hasStore = true;
      this.into = this.storePieces;
      return;
    }
    // Reject unknown files. They may come from a newer release, and skipping them could lose data.
    if (!name.startsWith(SHARED_PREFIX)) {
      throw new TriremeError("Invalid", `the backup contains "${name}", which this release does not support`);
    }
    this.into = [];
    this.shared.set(name.slice(SHARED_PREFIX.length), this.into);
  }

  onData(bytes: Buffer): void {
    if (this.into !== this.storePieces) {
      this.sharedBytes += bytes.length;
      if (this.sharedBytes > MAX_SHARED_BYTES) throw new TriremeError("Invalid", "the backup's keys are too large");
    }
    this.into.push(Buffer.from(bytes));
  }
}
