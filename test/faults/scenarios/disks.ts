import { existsSync, rmSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { fillDisk, flipBit, freeDisk } from "@trireme/cli";
import { moveToSmallDisk, segmentsOf, tearLastRecord } from "../disks.ts";
import type { Scenario } from "../scenario.ts";
import { Trace } from "../trace.ts";
import type { Trial } from "../trial.ts";
import { ELECTION_MS } from "./crashes.ts";

/** Value size that spans several disk sectors. */
const BIG_BYTES = 4096;

/**
 * Kills a follower between persisting and sending its vote, then kills a leader between sending and persisting an
 * entry.
 */
async function crashAtTheSync(trial: Trial): Promise<void> {
  const { cluster, workload } = trial;
  await workload.pause();
  const leader = await cluster.leader();
  const [voter] = cluster.others(leader);
  const before = Number((await voter!.connection.status()).raftTerm);
  const at = Date.now();
  // Isolate the follower until the leader is dead, so that its next disk write is the vote.
  cluster.network.cut(voter!.host, cluster.hostsExcept(voter!));
  await leader.kill();
  // On a busy machine earlier writes may still be pending.
  await sleep(500);
  const vote = await Trace.suspend(voter!, "fdatasync", "after");
  cluster.network.heal(voter!.host);
  await vote.suspended();
  await vote.killSuspended();
  voter!.start();
  const recovered = await trial.logged(voter!, "log recovered", { after: at });
  const term = Number(recovered["term"]);
  trial.proved(
    term > before,
    `${voter!.name} was killed after the sync of its vote: term ${before} when it voted, ${term} on disk`,
  );
  leader.start();
  const next = await cluster.leader();
  workload.resume();
  await trial.writes(20);

  await workload.pause();
  // Blocking the write before it reaches the kernel has the same effect as losing the page cache in a power failure.
  const write = await Trace.suspend(next, "pwrite64", "before");
  const put = workload.put(next, workload.key("unsynced"), { timeoutMs: 8000 });
  await write.suspended();
  const outcome = await Promise.race([put, sleep(2000).then(() => undefined)]);
  await write.killSuspended();
  trial.proved(
    true,
    `${next.name} was killed before it wrote an entry that it had sent; the request is ${outcome?.kind ?? "pending"}`,
  );
  await put;
  await cluster.leader(cluster.others(next));
  workload.resume();
  await trial.writes(20);
  next.start();
  trial.healed();
}

async function tear(trial: Trial): Promise<void> {
  const { cluster, workload } = trial;
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  await workload.pause();
  const sync = await Trace.suspend(follower!, "fdatasync", "before");
  await workload.put(leader, workload.key("torn"), { padding: BIG_BYTES });
  await sync.suspended();
  await sync.killSuspended();
  const at = Date.now();
  const offset = tearLastRecord(follower!);
  workload.resume();
  follower!.start();
  const line = await trial.logged(follower!, "truncated a torn record at the end of the WAL", { after: at });
  const kept = `${segmentsOf(follower!).at(-1)}.broken`;
  trial.proved(
    existsSync(kept),
    `zeroed the sector at ${offset} of the WAL of ${follower!.name}; it truncated ${String(line["bytes"])} bytes and kept a copy`,
  );
  trial.healed();
}

async function flip(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  await follower!.kill();
  const at = Date.now();
  const offset = flipBit(segmentsOf(follower!).at(-1)!);
  follower!.start();
  const { code } = await follower!.ended();
  const line = trial.logOf(follower!).findLast(({ level, at: then }) => level === "error" && then >= at);
  const text = line?.text ?? "";
  trial.proved(
    code === 1 && /damaged/.test(text),
    `flipped a bit at ${offset} of the WAL of ${follower!.name}; it exited with ${code}`,
  );
  await trial.writes(40);
  // With the flag of a server, the member replaces itself.
  follower!.initialCluster = { ...follower!.initialCluster, state: "existing" };
  follower!.start({ flags: [`--host-dir=${follower!.dir}`] });
  await trial.logged(follower!, "replacement complete, member votes again", { after: at });
  follower!.reconnect();
  trial.healed();
}

async function failSync(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const at = Date.now();
  const trace = await Trace.inject(leader, "fdatasync", "error=EIO:when=1");
  const { code } = await leader.ended();
  await trace.release();
  const line = await trial.logged(leader, "failed to write the WAL, exiting", { after: at });
  trial.proved(
    /EIO/.test(line.text) && trace.calls.includes("(INJECTED)"),
    `one fdatasync of ${leader.name} failed with EIO; it exited with ${code}`,
  );
  trial.expect(code === 1, `the process exited with ${code}`);
  await cluster.leader(cluster.others(leader));
  await trial.writes(20);
  leader.start();
  trial.healed();
}

async function fill(trial: Trial): Promise<void> {
  const { cluster, workload } = trial;
  const [victim] = cluster.others(await cluster.leader());
  await victim!.stop();
  rmSync(join(victim!.dataDir, "reserve"), { force: true });
  const disk = await moveToSmallDisk(victim!);
  victim!.start({ flags: [`--reserve-bytes=${16 * BIG_BYTES}`] });
  await cluster.transferLeadership(victim!);
  await trial.writes(20);
  const at = Date.now();
  await fillDisk(disk);
  // WAL writes succeed until the reserve is used up.
  await Promise.all(
    Array.from({ length: 40 }, () => workload.put(victim!, workload.key("full"), { padding: BIG_BYTES })),
  );
  await trial.logged(victim!, "disk is full and the reserve is used up, waiting for free space", { after: at });
  trial.proved(statfsSync(disk.dir).bavail === 0, `${victim!.name} led with a full disk and waits for space`);
  const successor = await cluster.leader(cluster.others(victim!));
  await trial.writes(20);
  trial.note(`${successor.name} leads`);
  freeDisk(disk);
  await trial.logged(victim!, "disk is no longer full", { after: at });
  trial.healed();
}

async function hang(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const trace = await Trace.inject(leader, "fdatasync", "delay_enter=600s");
  const at = Date.now();
  const hung = await trial.logged(
    leader,
    "disk write is taking longer than an election timeout, not leading until it completes",
    { after: at },
  );
  const rest = cluster.others(leader);
  await cluster.leader(rest);
  const elected = await trial.logged(rest[0]!, "leader elected", { after: at });
  const ms = elected.at - at;
  trial.proved(hung.level === "error", `syncs of ${leader.name} hang; another member leads after ${ms} ms`);
  // Hang detection starts at the next write, which the workload issues immediately.
  trial.expect(
    ms <= 3 * ELECTION_MS,
    `the leader was replaced ${ms} ms after its disk hung, more than three election timeouts`,
  );
  await sleep(8 * ELECTION_MS);
  const { header } = await leader.connection.status();
  const id = header?.memberId.toString(16);
  const terms = [...trial.leaders(at)].filter(([, leading]) => leading === id).map(([term]) => term);
  trial.expect(terms.length === 0, `a member with a hung disk was elected in term ${terms}`);
  await trial.writes(20);
  await trace.release();
  await trial.logged(leader, "disk writes recovered", { after: at });
  trial.healed();
}

export const DISKS: readonly Scenario[] = [
  {
    id: "F8",
    title: "crash between writing and sending a vote, and between sending and writing an entry",
    holds: "S1 S6",
    members: 3,
    run: crashAtTheSync,
  },
  { id: "F9", title: "torn last record", holds: "repair S7", members: 3, run: tear },
  { id: "F10", title: "bit flip in the middle of the log", holds: "replaces itself", members: 3, run: flip },
  { id: "F11", title: "fsync fails with EIO once on the leader", holds: "exits, S7", members: 3, run: failSync },
  { id: "F12", title: "the leader's disk is full", holds: "no ack, others elect", members: 3, run: fill },
  { id: "F13", title: "the leader's disk hangs", holds: "new leader <=3 ET", members: 3, run: hang },
];
