import path from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import { MvccStore, restoreToNewCluster } from "@trireme/mvcc";
import { type SnapshotMeta, bootstrapState } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import { decodeCommand } from "./apply/command.ts";
import { writeInitialSnapshot } from "./bootstrap.ts";
import type { StoreConfig } from "./config.ts";
import { deriveInitialCluster } from "./membership/initial-cluster.ts";
import { loadNewest, openSnapshotDir } from "./snapshot/snapshot-dir.ts";
import { readIdentity, readLog } from "./wal/read.ts";
import { Wal, syncDirectory } from "./wal/wal.ts";

/** The state of a member after the last entry of its log. */
export interface ReplayedLog {
  readonly store: MvccStore;
  /** The term of the last entry. */
  readonly term: number;
}

/**
 * Applies the whole log in a member's data directory to its newest snapshot, and changes no file. Entries after the
 * commit index are included: the index reaches a follower and its disk later than the client's acknowledgement.
 */
export async function replayLog(dataDir: string, log: Logger): Promise<ReplayedLog> {
  const contents = await readLog(path.join(dataDir, "wal"), { readOnly: true });
  const loaded = await loadNewest(path.join(dataDir, "snap"), contents.snapshots, log);
  if (loaded === undefined) throw new TriremeError("NotFound", `${dataDir} has not received the cluster's state yet`);
  const { meta, store } = loaded;
  const entries = contents.entries.filter(({ index }) => index > meta.index);
  if (entries[0] !== undefined && entries[0].index !== meta.index + 1) {
    throw new TriremeError(
      "InternalError",
      `the WAL starts at entry ${entries[0].index}, but the newest readable snapshot ends at ${meta.index}`,
    );
  }
  for (const entry of entries) store.apply(entry.index, decodeCommand(entry));
  return { store, term: entries.at(-1)?.term ?? meta.term };
}

/**
 * Writes the data directory of a new cluster's only member, which continues from the state `old`. Returns the new state.
 * `omitKeys` are keys and prefixes, in which `{member}` stands for the name of each old member.
 */
export async function writeNewCluster(
  config: StoreConfig,
  old: MvccStore,
  omitKeys: readonly string[],
): Promise<MvccStore> {
  const { members } = deriveInitialCluster(config);
  const [member] = members;
  if (member === undefined || members.length !== 1) {
    throw new TriremeError(
      "BadRequest",
      "--initial-cluster must have exactly one member for a restore; others join later",
    );
  }
  const { snapshot } = bootstrapState([member.id]);
  const store = restoreToNewCluster(old, {
    member,
    appliedIndex: snapshot.index,
    omitKeys: expandMembers(omitKeys, old),
  });
  await writeFirstState(config, snapshot, store);
  return store;
}

/** Writes the data directory of a founding member of an empty cluster. Idempotent: an existing state is kept. */
export async function foundMember(config: StoreConfig): Promise<void> {
  const { members } = deriveInitialCluster(config);
  const { snapshot } = bootstrapState(members.map(({ id }) => id));
  await writeFirstState(config, snapshot, MvccStore.empty(snapshot.index, members));
  await syncDirectory(path.dirname(config.dataDir));
}

async function writeFirstState(config: StoreConfig, snapshot: SnapshotMeta, store: MvccStore): Promise<void> {
  const { clusterId, self: memberId } = deriveInitialCluster(config);
  const dir = path.join(config.dataDir, "wal");
  const snapshotDir = path.join(config.dataDir, "snap");
  const existing = await readIdentity(dir);
  if (existing !== undefined && existing.memberId !== memberId) {
    const fix = "use its name and address, or move it away";
    throw new TriremeError("AlreadyExists", `${config.dataDir} has the data of another member: ${fix}`);
  }
  await openSnapshotDir(snapshotDir);
  const { wal, contents } = await Wal.open({
    dir,
    identity: { clusterId, memberId },
    segmentBytes: config.walSegmentBytes,
    onSync: () => undefined,
    onFatal: (error) => {
      throw errorFrom(error);
    },
  });
  if (contents.snapshots.length === 0) await writeInitialSnapshot(wal, snapshotDir, snapshot, store);
  await wal.close();
  await syncDirectory(config.dataDir);
}

function expandMembers(patterns: readonly string[], { members }: MvccStore): string[] {
  // A member that never started has no name, which would turn a key such as `host-{member}` into a prefix.
  const names = members.list().flatMap(({ name }) => (name === "" ? [] : [name]));
  return patterns.flatMap((pattern) =>
    pattern.includes("{member}") ? names.map((name) => pattern.replace("{member}", name)) : [pattern],
  );
}
