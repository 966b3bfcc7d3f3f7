import { sleep } from "@trireme/base";
import { startTickingClock } from "@trireme/fixtures";
import { must } from "../../guarantees/violation.ts";
import type { Member } from "../member.ts";
import type { Scenario } from "../scenario.ts";
import type { Trial } from "../trial.ts";
import { ELECTION_MS } from "./crashes.ts";

/** Tolerance of two ticks, because the leader only checks its quorum on a tick. */
const TICKS_MS = 200;

const FAULT_MS = 5 * ELECTION_MS;

async function cutOneFollower(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const { network } = cluster;
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  const at = Date.now();
  network.cut(leader.host, [follower!.host]);
  await sleep(FAULT_MS);
  await trial.writes(20);
  const dropped = network.dropped(leader.host);
  trial.proved(dropped > 0, `${dropped} packets between ${leader.name} and ${follower!.name} dropped`);
  const elections = trial.leaders(at).size;
  trial.expect(elections <= 1, `S1: ${elections} elections while the third member reaches both`);
  trial.note(`${elections} elections`);
  network.heal(leader.host);
  trial.healed();
}

async function cutIncomingOfLeader(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const { network } = cluster;
  const leader = await cluster.leader();
  const at = Date.now();
  network.cutIncoming(leader.host, cluster.hostsExcept(leader));
  // Raft measures time in ticks, which stop while the machine is stalled, so use a clock that does the same.
  const clock = startTickingClock();
  const cutAt = clock.now();
  const line = await trial.logged(leader, "no leader", { after: at });
  const ms = Math.min(line.at, clock.now()) - cutAt;
  const successor = await cluster.leader(cluster.others(leader));
  await trial.writes(20);
  const dropped = network.dropped(leader.host);
  trial.proved(
    dropped > 0,
    `${dropped} packets to ${leader.name} dropped; it stepped down after ${ms} ms, ${successor.name} leads`,
  );
  trial.expect(
    ms <= 2 * ELECTION_MS + TICKS_MS,
    `a leader that receives nothing stepped down after ${ms} ms, more than two election timeouts`,
  );
  network.heal(leader.host);
  trial.healed();
}

/**
 * Partial partition (Howard 2020): two of five members can reach only a single peer. The connected majority must keep a
 * stable leader.
 */
async function leaveOnePath(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const { network, members } = cluster;
  const leader = await cluster.leader();
  // The leader is one of the two isolated members, so another member must be elected.
  const [hub, ...rest] = cluster.others(leader);
  const isolated = [leader, rest[0]!];
  for (const one of isolated) network.cut(one.host, cluster.hostsExcept(one, hub!));
  const connected = members.filter((member) => !isolated.includes(member));
  const successor = await cluster.leader(connected);
  await sleep(ELECTION_MS);
  const at = Date.now();
  await sleep(FAULT_MS);
  await trial.writes(20);
  const dropped = isolated.map(({ host }) => network.dropped(host));
  trial.proved(
    dropped.every((packets) => packets > 0),
    `${dropped.join(" and ")} packets of ${isolated.map(({ name }) => name).join(" and ")} dropped; ${successor.name} leads`,
  );
  const terms = [...trial.leaders(at).keys()];
  trial.expect(terms.length === 0, `the leader is not stable: new terms ${terms.join(" ")}`);
  for (const { host } of isolated) network.heal(host);
  trial.healed();
}

async function isolateFollower(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const { network } = cluster;
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  const before = await termOf(leader);
  network.cut(follower!.host, cluster.hostsExcept(follower!));
  const at = Date.now();
  await sleep(8 * ELECTION_MS);
  const dropped = network.dropped(follower!.host);
  await trial.logged(follower!, "no leader", { after: at });
  trial.proved(dropped > 0, `${dropped} packets of ${follower!.name} dropped; it had no leader`);
  network.heal(follower!.host);
  trial.healed();
  await trial.logged(follower!, "leader elected", { after: at });
  await sleep(2 * ELECTION_MS);
  const after = await termOf(leader);
  trial.expect(after === before, `the term changed from ${before} to ${after} when an isolated member returned`);
  const again = await cluster.leader();
  trial.expect(again === leader, `${again.name} leads instead of ${leader.name} after an isolated member returned`);
}

async function termOf(member: Member): Promise<number> {
  const { raftTerm } = await member.connection.status();
  must(raftTerm > 0n, `${member.name} has no term`);
  return Number(raftTerm);
}

/** Network faults. */
export const WIRES: readonly Scenario[] = [
  {
    id: "F4",
    title: "partition the leader from one follower; the third reaches both",
    holds: "S1 <=1 change",
    members: 3,
    run: cutOneFollower,
  },
  {
    id: "F5",
    title: "a leader that can send, but not receive",
    holds: "steps down <=2 ET",
    members: 3,
    run: cutIncomingOfLeader,
  },
  {
    id: "F6",
    title: "two of five members reach only one other",
    holds: "stable leader",
    members: 5,
    run: leaveOnePath,
  },
  { id: "F7", title: "an isolated follower returns", holds: "no new term", members: 3, run: isolateFollower },
];
