import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { segmentsOf } from "../disks.ts";
import type { Member } from "../member.ts";
import type { Scenario } from "../scenario.ts";
import { Trace } from "../trace.ts";
import type { Trial } from "../trial.ts";
import { until } from "../waiting.ts";

/** Data that makes a snapshot large enough to interrupt its transfer. */
const BULK = { keys: 48, bytes: 128 * 1024 };

/** Enough writes to exceed the log entries that the leader retains after a snapshot. */
const BEYOND_TRAILING = 700;

/** Bandwidth limit in kB/s, low enough that a snapshot transfer takes seconds. */
const SLOW_KBYTES = 2000;

const MANY_ENTRIES = 20_000;

const CONCURRENCY = 128;

/** Calls `put` `count` times, concurrently, and retries errors. */
export async function writeMany(member: Member, count: number, put: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) {
      const i = next++;
      await until(`write ${i} at ${member.name}`, () => put(i).then(() => true));
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
}

async function crashInSnapshots(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const [follower, third] = cluster.others(leader);
  await follower!.kill();
  const big = Buffer.alloc(BULK.bytes, "x");
  const put = (key: string, value: string | Buffer) => leader.connection.put(key, value, { timeoutMs: 10_000 });
  await writeMany(leader, BULK.keys, (i) => put(`bulk/${i}`, big));
  await writeMany(leader, BEYOND_TRAILING, (i) => put("bulk/0", String(i)));
  await leader.connection.defragment();

  // Kill the follower while it receives the leader's snapshot.
  const at = Date.now();
  cluster.network.slow(follower!.host, [leader.host], SLOW_KBYTES);
  follower!.start();
  const partial = await until("a partial snapshot", () => {
    const size = incomingBytes(follower!);
    return size !== undefined && size > 1_000_000 && size;
  });
  await follower!.kill();
  cluster.network.heal(follower!.host);
  const received = trial.logOf(follower!).some((line) => line.at >= at && line.msg === "snapshot received");
  trial.proved(!received, `${follower!.name} killed with ${partial} bytes of a snapshot`);
  follower!.start();
  await trial.logged(follower!, "snapshot installed", { after: at });

  // Take two snapshots back to back, with writes in between, while a follower is receiving a snapshot.
  const before = Date.now();
  await third!.kill();
  await writeMany(leader, BEYOND_TRAILING, (i) => put("bulk/1", String(i)));
  const first = leader.connection.defragment();
  third!.start();
  await trial.writes(5);
  await Promise.all([first, leader.connection.defragment()]);
  const written = trial.logOf(leader).filter((line) => line.msg === "snapshot written" && line.at >= before);
  trial.proved(written.length >= 2, `${written.length} snapshots back to back`);
  await until(`${third!.name} to be ready`, () =>
    third!.connection.range("nothing", { timeoutMs: 1000 }).then(() => true),
  );

  // Kill the leader between writing a snapshot and trimming the log.
  await writeMany(leader, BULK.keys, (i) => put(`bulk/${i}`, big));
  await writeMany(leader, BEYOND_TRAILING, (i) => put("bulk/2", String(i)));
  const last = await cluster.leader();
  const trace = await Trace.suspend(last, "unlink", "before");
  const defragmented = last.connection.defragment().catch(() => undefined);
  await trace.suspended();
  const segments = segmentsOf(last).length;
  await trace.killSuspended();
  await defragmented;
  trial.proved(segments > 1, `${last.name} killed with a new snapshot and ${segments} segments`);
  last.start();
  const end = await cluster.leader();
  await writeMany(end, BULK.keys, (i) => end.connection.remove(`bulk/${i}`));
  trial.healed();
}

/** Returns the size of a partially received snapshot. */
function incomingBytes(member: Member): number | undefined {
  const dir = join(member.dataDir, "snap");
  const name = readdirSync(dir).find((file) => file.includes("incoming"));
  return name === undefined ? undefined : statSync(join(dir, name)).size;
}

async function snapshotAfterCompaction(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  await follower!.kill();
  await writeMany(leader, MANY_ENTRIES, (i) =>
    leader.connection.put(`far/${i % 100}`, String(i), { timeoutMs: 10_000 }),
  );
  const revision = await trial.recordHistory(cluster.others(follower!));
  await trial.compact(revision);
  // Snapshot every running member, since any may become leader. The snapshot contains the compact revision.
  for (const member of cluster.others(follower!)) {
    await until(`a snapshot of ${member.name}`, () => member.connection.defragment().then(() => true));
  }
  const at = Date.now();
  follower!.start();
  trial.healed();
  const line = await trial.logged(follower!, "snapshot installed", { after: at });
  // Watchers either received the events or were cancelled because of the compaction.
  await until("every watcher to pass the compaction", () =>
    trial.watchers.every((watcher) => watcher.revision >= revision - 1),
  );
  const cancelled = trial.watchers.reduce((sum, { compacted }) => sum + compacted, 0);
  trial.proved(
    cancelled > 0,
    `${follower!.name} was ${MANY_ENTRIES} entries behind and installed a snapshot at ${String(line["index"])}`,
  );
  trial.note(`watches cancelled because of compaction: ${cancelled}`);
}

export const SNAPSHOTS: readonly Scenario[] = [
  {
    id: "F14",
    title: "crash while receiving a snapshot and after writing one; two at once",
    holds: "S5",
    members: 3,
    run: crashInSnapshots,
  },
  {
    id: "F15",
    title: "20 k entries behind during compaction",
    holds: "snapshot W3",
    members: 3,
    run: snapshotAfterCompaction,
  },
];
