import { sleep } from "@trireme/base";
import type * as rpc from "@trireme/proto/etcdserverpb/rpc";
import { must } from "../../guarantees/violation.ts";
import type { Member } from "../member.ts";
import type { Scenario } from "../scenario.ts";
import type { Trial } from "../trial.ts";
import { until } from "../waiting.ts";
import { changesOf, watchRequest } from "../watchers.ts";
import { writeMany } from "./snapshots.ts";

type Stream = ReturnType<rpc.WatchClient["watch"]>;

class WatchRecorder {
  readonly stream: Stream;
  readonly events: string[] = [];
  compacted: number | undefined;

  constructor(member: Member, prefix: string, from: number) {
    this.stream = member.connection.watch.watch();
    this.stream.on("error", () => undefined);
    this.stream.on("data", (response: rpc.WatchResponse) => {
      if (response.canceled) this.compacted = Number(response.compactRevision);
      for (const { key, value, revision } of changesOf(response)) {
        this.events.push(`${key.slice(prefix.length)}=${value ?? "-"}@${revision}`);
      }
    });
    this.stream.write(watchRequest(prefix, from));
  }
}

/** A value large enough that a few writes fill the flow control window, so that a paused watcher falls behind. */
const FAT = "x".repeat(16_000);

async function compactAtDelete(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const { connection } = leader;
  const prefix = `${trial.prefix}d/`;
  const revisionOf = (answer: { header?: { revision: bigint } | undefined }): number => Number(answer.header?.revision);
  const first = revisionOf(await connection.put(`${prefix}a`, "1"));
  const slow = new WatchRecorder(leader, prefix, first);
  await until("the first event", () => slow.events.length === 1);
  slow.stream.pause();
  await writeMany(leader, 200, () => connection.put(`${prefix}b`, FAT));
  const lastPut = revisionOf(await connection.put(`${prefix}a`, "2"));
  const deleted = revisionOf(await connection.remove(`${prefix}a`));
  await trial.recordHistory();
  await trial.compact(deleted);
  const atDelete = new WatchRecorder(leader, prefix, deleted);
  const before = new WatchRecorder(leader, prefix, lastPut);
  const last = revisionOf(await connection.put(`${prefix}c`, "3"));
  slow.stream.resume();
  await until("all watches", () =>
    [slow, atDelete, before].every((one) => one.compacted !== undefined || one.events.at(-1) === `c=3@${last}`),
  );
  trial.proved(
    before.compacted === deleted,
    `compacted at ${deleted}, the revision of a deletion, before a watcher with ${slow.events.length} events resumed`,
  );
  trial.expect(
    atDelete.events[0] === `a=-@${deleted}`,
    `W3: a watch from the compact revision received ${atDelete.events[0]}, not the deletion at ${deleted}`,
  );
  const isComplete = slow.events.includes(`a=-@${deleted}`);
  trial.expect(isComplete || slow.compacted !== undefined, "W2: a slow watcher missed a deletion without cancellation");
  trial.note(
    isComplete ? "the slow watcher received all events" : "the slow watcher was cancelled because of the compaction",
  );
  for (const { stream } of [slow, atDelete, before]) stream.cancel();
  trial.healed();
}

async function watchFutureRevision(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const [lagging] = cluster.others(leader);
  const prefix = `${trial.prefix}f/`;
  cluster.network.cut(lagging!.host, cluster.hostsExcept(lagging!));
  // Wait for messages in transit.
  await sleep(300);
  const behind = Number((await lagging!.connection.range("nothing", { serializable: true })).header?.revision);
  await leader.connection.put(`${prefix}old`, "1");
  const { header } = await leader.connection.put(`${prefix}old`, "2");
  const future = Number(header?.revision) + 1;
  const watch = new WatchRecorder(lagging!, prefix, future);
  watch.stream.write({ requestUnion: { $case: "progressRequest", value: {} } });
  await sleep(1500);
  const early = watch.events.length;
  await leader.connection.put(`${prefix}new`, "3");
  await leader.connection.put(`${prefix}new`, "4");
  trial.proved(
    behind < future - 1,
    `${lagging!.name} at revision ${behind}, watched from ${future}; ${cluster.network.dropped(lagging!.host)} packets dropped`,
  );
  cluster.network.heal(lagging!.host);
  trial.healed();
  await until("two events", () => watch.events.length >= 2);
  trial.expect(early === 0, `W1: a watch from revision ${future} received ${watch.events[0]}`);
  const events = watch.events.map((one) => one.split("@")[0]).join(" ");
  trial.expect(events === "new=3 new=4", `W1 W5: a watch from a future revision received ${watch.events.join(" ")}`);
  watch.stream.cancel();
}

/** Each stream has megabytes of pending events, more than the flow control window. */
const STALLED = { streams: 20, each: 50, events: 250, bytes: 300 };

/** Number of puts per latency measurement. The second slowest is the 99th percentile. */
const SAMPLES = 100;

/** Maximum memory for stalled watchers. */
const MAX_MIB = 300;

async function stallWatchers(trial: Trial): Promise<void> {
  const { cluster, workload } = trial;
  const leader = await cluster.leader();
  const prefix = `${trial.prefix}s/`;
  const value = "y".repeat(STALLED.bytes);
  const write = (): Promise<unknown> =>
    leader.connection.put(`${prefix}${Math.random()}`, value, { timeoutMs: 10_000 });
  const p99 = async (): Promise<number> => {
    const times: number[] = [];
    for (let i = 0; i < SAMPLES; i++) {
      const began = performance.now();
      await write();
      times.push(performance.now() - began);
    }
    return times.toSorted((a, b) => a - b)[SAMPLES - 2]!;
  };
  const before = { p99: await p99(), mib: leader.residentMiB };
  const from = Number((await leader.connection.range("nothing")).header?.revision) + 1;
  const counts = new Map<Stream, number>();
  for (let i = 0; i < STALLED.streams; i++) {
    const stream = leader.connection.watch.watch();
    let created = 0;
    stream.on("error", () => undefined);
    await new Promise<void>((resolve) => {
      stream.on("data", (response: rpc.WatchResponse) => {
        counts.set(stream, (counts.get(stream) ?? 0) + response.events.length);
        if (response.created && ++created === STALLED.each) resolve();
      });
      for (let each = 0; each < STALLED.each; each++) stream.write(watchRequest(prefix, from));
    });
    stream.pause();
  }
  const stalled = counts.size * STALLED.each;
  await writeMany(leader, STALLED.events - SAMPLES, write);
  const after = { p99: await p99(), mib: leader.residentMiB };
  trial.proved(
    stalled === 1000,
    `${stalled} watches stalled; p99 of a put ${before.p99.toFixed(1)} -> ${after.p99.toFixed(1)} ms, memory ${before.mib.toFixed(0)} -> ${after.mib.toFixed(0)} MiB`,
  );
  trial.expect(after.mib - before.mib < MAX_MIB, `stalled watchers use ${Math.round(after.mib - before.mib)} MiB`);
  for (const stream of counts.keys()) stream.resume();
  const all = STALLED.each * STALLED.events;
  await until("all events", () => [...counts.values()].every((count) => count >= all));
  trial.expect(
    [...counts.values()].every((count) => count === all),
    "W2: a stalled watcher received an event twice",
  );
  for (const stream of counts.keys()) stream.cancel();
  must(workload.acknowledged > 0, "no write was acknowledged");
  trial.healed();
}

export const WATCHES: readonly Scenario[] = [
  { id: "F22", title: "compaction at a deletion, a slow watcher", holds: "W2 W3", members: 3, run: compactAtDelete },
  {
    id: "F23",
    title: "watch from a future revision at a lagging member",
    holds: "W1 W5",
    members: 3,
    run: watchFutureRevision,
  },
  { id: "F24", title: "1,000 stalled watchers", holds: "p99, memory", members: 3, run: stallWatchers },
];
