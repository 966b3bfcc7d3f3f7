import { mkdir, readdir, rm } from "node:fs/promises";
import path from "node:path";
import { errorFrom, hasCode } from "@trireme/base";
import type { MvccStore } from "@trireme/mvcc";
import { SnapshotReader } from "@trireme/mvcc";
import type { SnapshotMeta } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import { DamageError } from "../errors.ts";
import { readSnapshotFile, snapshotName } from "./snapshot-file.ts";

/** Number of snapshots to retain: the newest, plus a fallback in case it is unreadable. */
const KEPT_SNAPSHOTS = 2;

/** Creates the directory and removes incomplete files. */
export async function openSnapshotDir(dir: string): Promise<void> {
  await mkdir(dir, { recursive: true, mode: 0o700 });
  for (const name of await readdir(dir)) if (name.endsWith(".tmp")) await rm(path.join(dir, name));
}

/** Loads the newest readable snapshot that is recorded in the WAL. Returns undefined when the WAL records none. */
export async function loadNewest(
  dir: string,
  records: readonly SnapshotMeta[],
  log: Logger,
): Promise<{ meta: SnapshotMeta; store: MvccStore } | undefined> {
  for (const record of records.toReversed()) {
    const reader = new SnapshotReader();
    try {
      const meta = await readSnapshotFile(path.join(dir, snapshotName(record)), (frame) => reader.push(frame));
      return { meta, store: reader.finish() };
    } catch (error) {
      // These errors do not indicate a damaged file.
      if (hasCode(error, ["EACCES", "EPERM", "EMFILE", "ENFILE", "ENOMEM"])) throw error;
      log.error("failed to read snapshot", { index: record.index, term: record.term, err: errorFrom(error) });
    }
  }
  if (records.length === 0) return undefined;
  throw new DamageError(`none of the ${records.length} snapshots recorded in the WAL is readable in ${dir}`);
}

/** Deletes all but the newest {@link KEPT_SNAPSHOTS} snapshots. */
export async function pruneSnapshots(dir: string): Promise<void> {
  const names = (await readdir(dir)).filter((name) => name.endsWith(".snap")).sort();
  for (const name of names.slice(0, -KEPT_SNAPSHOTS)) await rm(path.join(dir, name));
}
