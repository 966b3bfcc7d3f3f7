import path from "node:path";
import { type Clock, TriremeError, assert, sleep } from "@trireme/base";
import { MvccStore, takeSnapshot } from "@trireme/mvcc";
import { type InitialState, type SnapshotMeta, bootstrapState, joiningState } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import type { StoreConfig } from "./config.ts";
import { DamageError } from "./errors.ts";
import { clearDamage, readDamage } from "./membership/damage.ts";
import { type InitialCluster, deriveInitialCluster } from "./membership/initial-cluster.ts";
import { checkNotBootstrapped, findSelf, hasNewMember, listRunningClusters } from "./membership/join.ts";
import { type NewMember, replaceSelf } from "./membership/replace.ts";
import { Cluster, hex } from "./peers/cluster.ts";
import { loadNewest, openSnapshotDir } from "./snapshot/snapshot-dir.ts";
import { writeSnapshotFile } from "./snapshot/snapshot-file.ts";
import type { StoreTls } from "./tls.ts";
import { type LogContents, readIdentity } from "./wal/read.ts";
import type { LogIdentity } from "./wal/records.ts";
import { Reserve } from "./wal/reserve.ts";
import { Wal } from "./wal/wal.ts";

/** How long a joining member tries to reach the cluster before it exits with an error. The supervisor restarts it. */
const FIND_CLUSTER_MS = 30_000;
const FIND_RETRY_MS = 200;

/** The recovered state of a member. */
export interface Bootstrapped {
  readonly cluster: Cluster;
  readonly wal: Wal;
  readonly reserve: Reserve;
  readonly snapshotDir: string;
  readonly store: MvccStore;
  readonly initial: InitialState;
  /** The newest snapshot on disk. */
  readonly snapshot: SnapshotMeta | undefined;
  /** Whether this is the learner that has replaced a damaged member, and still needs its promotion. */
  readonly isCatchingUp: boolean;
}

export interface BootstrapOptions {
  readonly config: StoreConfig;
  readonly tls: StoreTls;
  readonly log: Logger;
  readonly clock: Clock;
  readonly onSync: (seconds: number) => void;
  readonly onFatal: (error: unknown) => void;
}

/**
 * Recovers a member from its disk. Without a log this is the first start, and the flags define whether the member
 * creates a cluster or joins one. On later starts the log is authoritative, and outdated --initial-cluster flags are
 * ignored. With --host-dir, a member whose files are damaged or missing is replaced; otherwise this throws.
 */
export async function bootstrap(options: BootstrapOptions): Promise<Bootstrapped> {
  const { config, tls } = options;
  const { dataDir, hostDir } = config;
  const recorded = await readDamage(dataDir);
  const isFinal = recorded?.isFinal === true;
  try {
    if (isFinal) throw new DamageError(recorded.cause);
    const recovered = await recover(options, () => firstStart(options));
    const isCatchingUp = recorded?.state === "CatchingUp";
    // A person has put intact files back.
    if (recorded !== undefined && !isCatchingUp) await clearDamage(dataDir);
    return { ...recovered, isCatchingUp };
  } catch (error) {
    if (!(error instanceof DamageError) || hostDir === undefined) throw error;
    const member = await replaceSelf({ ...options, hostDir, tls: tls.peer }, { cause: error.message, isFinal });
    return { ...(await recover(options, async () => member)), isCatchingUp: true };
  }
}

/** Opens the files of a member. Calls `newMember` if there is no log. Throws {@link DamageError} for unusable files. */
async function recover(
  options: BootstrapOptions,
  newMember: () => Promise<NewMember>,
): Promise<Omit<Bootstrapped, "isCatchingUp">> {
  const { config, log, clock, onSync, onFatal } = options;
  const walDir = path.join(config.dataDir, "wal");
  const snapshotDir = path.join(config.dataDir, "snap");
  const started = clock.monotonic();
  await openSnapshotDir(snapshotDir);
  const existing = await readIdentity(walDir);
  const { identity, members } = existing === undefined ? await newMember() : { identity: existing, members: [] };
  const segmentBytes = config.walSegmentBytes;
  const reserve = new Reserve(config.dataDir, config.reserveBytes, log);
  const makeRoom = (bytes: number): Promise<void> => reserve.makeRoom(bytes);
  const { wal, contents } = await Wal.open({ dir: walDir, identity, segmentBytes, onSync, onFatal, makeRoom });
  if (contents.tornBytes > 0) log.warn("truncated a torn record at the end of the WAL", { bytes: contents.tornBytes });
  const loaded = await loadState(snapshotDir, contents, log).catch(async (error: unknown) => {
    await wal.close();
    throw error;
  });
  const recovered: Recovered = loaded ?? stateWithoutSnapshot(config, identity, contents);
  const { store } = recovered;
  const initial = initialState(recovered, contents, config.trailingEntries);
  const isNew = loaded === undefined && recovered.founding !== undefined && contents.hardState === undefined;
  if (isNew) await writeInitialSnapshot(wal, snapshotDir, initial.snapshot, store);
  log.info("log recovered", {
    index: store.appliedIndex,
    lastIndex: initial.entries.at(-1)?.index ?? initial.snapshot.index,
    term: initial.hardState.term,
    revision: store.revision,
    ms: Math.round(clock.monotonic() - started),
  });
  if (store.members.isRemoved(identity.memberId)) {
    throw new TriremeError("Gone", `member ${hex(identity.memberId)} has been permanently removed from the cluster`);
  }
  const cluster = new Cluster({
    id: identity.clusterId,
    self: identity.memberId,
    name: config.name,
    peerUrls: [`https://${config.address}:${config.peerPort}`],
    store,
    remotes: members,
  });
  const own = store.members.get(cluster.self);
  assert(
    own === undefined || own.name === "" || own.name === config.name,
    `the data directory belongs to ${own?.name}`,
  );
  return { cluster, wal, reserve, snapshotDir, store, initial, snapshot: isNew ? initial.snapshot : loaded?.meta };
}

/** Determines the identity of a new member: a founding member, or one that was added to an existing cluster. */
async function firstStart(options: BootstrapOptions): Promise<NewMember> {
  const { config, tls, log } = options;
  if (config.hostDir !== undefined) throw new DamageError(`${config.dataDir} is missing or empty`);
  if (config.initialClusterState === "existing") {
    const { clusterId, self, members } = await findCluster(options);
    log.info("joining existing cluster", { cluster: hex(clusterId), id: hex(self) });
    return { identity: { clusterId, memberId: self }, members };
  }
  const founding = deriveInitialCluster(config);
  const others = [...config.initialCluster].filter(([name]) => name !== config.name).map(([, address]) => address);
  checkNotBootstrapped(founding, await listRunningClusters(others, tls.peer, log));
  return { identity: { clusterId: founding.clusterId, memberId: founding.self }, members: founding.members };
}

async function findCluster({ config, tls, log, clock }: BootstrapOptions): Promise<ReturnType<typeof findSelf>> {
  const own = `${config.address}:${config.peerPort}`;
  const others = [...config.initialCluster.values()].filter((address) => address !== own);
  const until = clock.monotonic() + FIND_CLUSTER_MS;
  for (;;) {
    const running = await listRunningClusters(others, tls.peer, log);
    // The member may be started before it is added to the cluster, and before its predecessor is removed.
    if (hasNewMember(running, own) || clock.monotonic() > until) return findSelf(running, own);
    await sleep(FIND_RETRY_MS);
  }
}

interface Recovered {
  readonly meta: SnapshotMeta;
  readonly store: MvccStore;
  readonly founding?: InitialCluster;
}

/** Loads the newest readable snapshot. Throws {@link DamageError} unless the log continues it to the recorded end. */
async function loadState(dir: string, contents: LogContents, log: Logger): Promise<Recovered | undefined> {
  const { entries, snapshots, hardState } = contents;
  const loaded = await loadNewest(dir, snapshots, log);
  if (loaded === undefined) return undefined;
  const { index } = loaded.meta;
  const first = entries[0]?.index ?? index;
  const last = entries.at(-1)?.index ?? index;
  if (first > index + 1 || Math.max(last, index) < Math.max(snapshots.at(-1)!.index, hardState?.commit ?? 0)) {
    throw new DamageError(`the WAL does not continue the newest readable snapshot, which ends at entry ${index}`);
  }
  return loaded;
}

/**
 * Returns the starting state when there is no snapshot: a new cluster's initial state, or empty for a joining member.
 */
function stateWithoutSnapshot(config: StoreConfig, identity: LogIdentity, contents: LogContents): Recovered {
  const joined = config.initialClusterState === "existing" && contents.entries.length === 0;
  if (joined) return { meta: joiningState().snapshot, store: MvccStore.empty(0) };
  const founding = deriveInitialCluster(config);
  assert(
    founding.self === identity.memberId && founding.clusterId === identity.clusterId,
    "the WAL does not match --name, --cluster-token and --initial-cluster",
  );
  const { snapshot } = bootstrapState(founding.members.map(({ id }) => id));
  return { meta: snapshot, store: MvccStore.empty(snapshot.index, founding.members), founding };
}

/** Writes the initial state as the first snapshot, so that later starts do not depend on the flags. */
export async function writeInitialSnapshot(wal: Wal, dir: string, meta: SnapshotMeta, store: MvccStore): Promise<void> {
  const snapshot = takeSnapshot(store);
  try {
    await writeSnapshotFile(dir, meta, () => snapshot.next());
  } finally {
    snapshot.release();
  }
  await new Promise<void>((resolve) => {
    wal.append({ entries: [], snapshot: { meta, installed: false }, mustSync: true, onDurable: resolve });
  });
}

/** Builds Raft's initial state from the newest snapshot, the log entries after it, and the hard state. */
function initialState({ meta, founding }: Recovered, contents: LogContents, trailingEntries: number): InitialState {
  const { entries } = contents;
  const last = entries.at(-1)?.index ?? 0;
  const defaults = founding === undefined && meta.index === 0 ? joiningState() : bootstrapState([]);
  const hardState = contents.hardState ?? defaults.hardState;
  const kept = last <= meta.index ? [] : entries.filter((entry) => entry.index >= meta.index - trailingEntries);
  return {
    hardState: { ...hardState, commit: Math.max(hardState.commit, meta.index) },
    snapshot: meta,
    entries: kept,
  };
}
