import { createHash } from "node:crypto";
// oxlint-disable-next-line no-restricted-imports -- renames a folder
import { readdir, rename, rm, stat, writeFile } from "node:fs/promises";
import path from "node:path";
import { TriremeError, assert } from "@trireme/base";
import { type MvccStore, SnapshotReader } from "@trireme/mvcc";
import { bootstrapState } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import type { StoreConfig } from "./config.ts";
import { deriveInitialCluster } from "./membership/initial-cluster.ts";
import { hex } from "./peers/cluster.ts";
import { replayLog, writeNewCluster } from "./recover.ts";
import { createBackup } from "./snapshot/backup.ts";
import { SnapshotParser, filePieces } from "./snapshot/snapshot-file.ts";
import { syncDirectory } from "./wal/wal.ts";

/** Length of the hash at the end of a backup, as in etcd. */
const DIGEST_BYTES = 32;

/**
 * Restores a backup (the output of `Maintenance.Snapshot`) into the data directory for a new cluster's first member.
 * The new cluster ID is derived from the cluster token; other members join later. On failure, no directory is created.
 */
export async function restoreStore(options: {
  readonly config: StoreConfig;
  readonly file: string;
  /** Keys and prefixes to omit; `{member}` stands for the name of each old member. */
  readonly omitKeys: readonly string[];
  readonly log: Logger;
}): Promise<void> {
  const { config, file, omitKeys, log } = options;
  const { dataDir } = config;
  if ((await exists(dataDir)) && (await readdir(dataDir)).length > 0) {
    throw new TriremeError("AlreadyExists", `${dataDir} is not empty; restore needs an empty directory`);
  }
  const old = await readBackup(file);
  const temporary = `${dataDir}.restoring`;
  await rm(temporary, { recursive: true, force: true });
  const store = await writeNewCluster({ ...config, dataDir: temporary }, old, omitKeys);
  await rename(temporary, dataDir);
  await syncDirectory(path.dirname(dataDir));
  log.info("restored backup", {
    revision: old.revision,
    bumpedTo: store.revision,
    keys: store.keyCount,
    cluster: hex(deriveInitialCluster(config).clusterId),
  });
}

/** Describes the output of {@link exportStore}. */
interface Exported {
  readonly revision: number;
  /** The term and index of the last log entry. */
  readonly term: number;
  readonly index: number;
  readonly members: readonly { readonly name: string; readonly peerUrls: readonly string[] }[];
}

/** Writes a backup from the files of a member, which needs no quorum and no running process. */
export async function exportStore(dataDir: string, file: string, log: Logger): Promise<Exported> {
  const { store, term } = await replayLog(dataDir, log);
  const members = store.members.list();
  const { revision, appliedIndex: index } = store;
  const { conf } = bootstrapState(members.map(({ id }) => id)).snapshot;
  const backup = createBackup(store, { index, term, conf });
  function* pieces(): Generator<Uint8Array> {
    for (let piece = backup.next(); piece !== undefined; piece = backup.next()) yield piece;
  }
  await writeFile(file, pieces(), { mode: 0o600 }).finally(() => backup.release());
  return { revision, term, index, members: members.map(({ name, peerUrls }) => ({ name, peerUrls })) };
}

/** Reads a backup. Throws Invalid if it is truncated or corrupt. */
async function readBackup(file: string): Promise<MvccStore> {
  const { size } = await stat(file);
  const reader = new SnapshotReader();
  const parser = new SnapshotParser((frame) => reader.push(frame));
  const hash = createHash("sha256");
  const digest: Buffer[] = [];
  let left = size - DIGEST_BYTES;
  for await (const piece of filePieces(file)) {
    const body = piece.subarray(0, Math.max(0, left));
    left -= body.length;
    hash.update(body);
    parser.push(body);
    digest.push(piece.subarray(body.length));
  }
  if (left < 0 || !hash.digest().equals(Buffer.concat(digest))) {
    throw new TriremeError("Invalid", `${file} is not a complete backup: hash mismatch`);
  }
  const meta = parser.finish(true);
  const store = reader.finish();
  assert(store.appliedIndex === meta.index, "the applied index of the backup differs from its metadata");
  return store;
}

async function exists(file: string): Promise<boolean> {
  try {
    await stat(file);
    return true;
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== "ENOENT") throw thrown;
    return false;
  }
}
