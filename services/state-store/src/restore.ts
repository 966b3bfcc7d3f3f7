import { createHash } from "node:crypto";
import { rename, rm, stat } from "node:fs/promises";
import path from "node:path";
import { TriremeError, assert, errorFrom } from "@trireme/base";
import { type MvccStore, SnapshotReader, restoreToNewCluster } from "@trireme/mvcc";
import { bootstrapState } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import { writeInitialSnapshot } from "./bootstrap.ts";
import type { StoreConfig } from "./config.ts";
import { deriveInitialCluster } from "./membership/initial-cluster.ts";
import { hex } from "./peers/cluster.ts";
import { openSnapshotDir } from "./snapshot/snapshot-dir.ts";
import { SnapshotParser, filePieces } from "./snapshot/snapshot-file.ts";
import { Wal } from "./wal/wal.ts";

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
  if (await exists(path.join(dataDir, "wal"))) {
    throw new TriremeError("AlreadyExists", `${dataDir} already contains a WAL; restore needs an empty directory`);
  }
  const founding = deriveInitialCluster(config);
  const [member] = founding.members;
  if (member === undefined || founding.members.length !== 1) {
    throw new TriremeError(
      "BadRequest",
      "--initial-cluster must have exactly one member for a restore; others join later",
    );
  }
  const old = await readBackup(file);
  const { snapshot } = bootstrapState([member.id]);
  const store = restoreToNewCluster(old, {
    member,
    appliedIndex: snapshot.index,
    omitKeys: expandMembers(omitKeys, old),
  });
  const temporary = `${dataDir}.restoring`;
  await rm(temporary, { recursive: true, force: true });
  const snapshotDir = path.join(temporary, "snap");
  await openSnapshotDir(snapshotDir);
  const { wal } = await Wal.open({
    dir: path.join(temporary, "wal"),
    identity: { clusterId: founding.clusterId, memberId: member.id },
    segmentBytes: config.walSegmentBytes,
    onSync: () => undefined,
    onFatal: (error) => {
      throw errorFrom(error);
    },
  });
  await writeInitialSnapshot(wal, snapshotDir, snapshot, store);
  await wal.close();
  await rm(dataDir, { recursive: true, force: true });
  await rename(temporary, dataDir);
  log.info("restored backup", {
    revision: old.revision,
    bumpedTo: store.revision,
    keys: store.keyCount,
    cluster: hex(founding.clusterId),
  });
}

function expandMembers(patterns: readonly string[], { members }: MvccStore): string[] {
  const names = members.list().map(({ name }) => name);
  return patterns.flatMap((pattern) =>
    pattern.includes("{member}") ? names.map((name) => pattern.replace("{member}", name)) : [pattern],
  );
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
