import { must } from "../../guarantees/violation.ts";
import type { Scenario } from "../scenario.ts";
import { Trace } from "../trace.ts";
import type { Trial } from "../trial.ts";
import { until } from "../waiting.ts";
import { ELECTION_MS } from "./crashes.ts";

/** Exit code of a removed member. */
const REMOVED = 3;

/**
 * Removes the leader, replaces a dead member, and kills a leader between sending and persisting a configuration change.
 */
async function replace(trial: Trial): Promise<void> {
  const { cluster, workload } = trial;
  const first = await cluster.leader();
  await cluster.removeMember(first);
  const { code } = await first.ended();
  trial.proved(code === REMOVED, `${first.name} led, was removed and exited with ${code}`);
  await cluster.leader(cluster.others(first));
  await trial.writes(20);
  await cluster.join(first);

  const [dead] = cluster.others(await cluster.leader());
  await dead!.kill();
  await cluster.removeMember(dead!);
  await trial.writes(20);
  await cluster.join(dead!);
  trial.proved(true, `${dead!.name} was replaced while it was down`);

  const leader = await cluster.leader();
  const spare = await cluster.prepare("existing");
  await workload.pause();
  const write = await Trace.suspend(leader, "pwrite64", "before");
  const added = leader.connection.addMember(spare.peerUrl, true).then(
    () => "ok",
    (error: Error) => error.message,
  );
  await write.suspended();
  await write.killSuspended();
  trial.proved(true, `${leader.name} was killed before it wrote a configuration change ("${await added}")`);
  leader.start();
  await cluster.leader();
  workload.resume();
  // The followers received the change, so it may be committed. All members must agree.
  const count = await membershipSize(trial);
  if (count > 3) await cluster.removeMember(spare);
  await membershipSize(trial, 3);
  trial.healed();
}

/** Waits until all members return the same membership, of size `count` if given. Returns its size. */
async function membershipSize(trial: Trial, count?: number): Promise<number> {
  const { members } = trial.cluster;
  return until("equal member lists", async () => {
    const lists = await Promise.all(members.map(async (member) => (await member.connection.members()).members));
    const texts = lists.map((list) =>
      list
        .map(({ ID, isLearner }) => `${ID}${isLearner}`)
        .toSorted()
        .join(" "),
    );
    const size = lists[0]!.length;
    return new Set(texts).size === 1 && (count ?? size) === size && size;
  });
}

/**
 * Two leaders change the membership at the same time (Ongaro 2015): one adds a voter, the other removes the old leader.
 */
async function changeTwice(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const { network } = cluster;
  const old = await cluster.leader();
  const spare = await cluster.prepare("existing");
  network.cut(old.host, cluster.hostsExcept(old));
  // The old leader appends the change, since it has not stepped down yet.
  const lost = old.connection.addMember(spare.peerUrl, false).then(
    () => "ok",
    (error: Error) => error.message,
  );
  const rest = cluster.others(old);
  await cluster.leader(rest);
  await cluster.removeMember(old);
  await trial.writes(20);
  const dropped = network.dropped(old.host);
  const outcome = await lost;
  network.heal(old.host);
  trial.proved(
    dropped > 0 && /timed out|no leader|leader changed|DEADLINE/i.test(outcome),
    `${old.name}, partitioned (${dropped} packets), added a voter ("${outcome}") while the others removed ${old.name}`,
  );
  const { code } = await old.ended();
  trial.expect(code === REMOVED, `the removed member exited with ${code}`);
  const { members } = await rest[0]!.connection.members();
  const urls = members.map(({ peerURLs }) => peerURLs[0]).toSorted();
  const expected = rest.map(({ peerUrl }) => peerUrl).toSorted();
  trial.expect(urls.join(" ") === expected.join(" "), `S1: the members are ${urls.join(" ")}`);
  await cluster.join(old);
  await membershipSize(trial, 3);
  trial.healed();
}

async function promoteThenLose(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const fourth = await cluster.prepare("existing");
  await cluster.join(fourth);
  const leader = await cluster.leader();
  const { signal } = await leader.kill();
  const left = [...cluster.others(leader), fourth];
  const successor = await cluster.leader(left);
  await trial.writes(40);
  const { isLearner } = await fourth.connection.status();
  trial.proved(
    signal === "SIGKILL" && !isLearner,
    `${fourth.name} was promoted; ${leader.name} killed; ${successor.name} leads with three of four members`,
  );
  leader.start();
  // Include the fourth member, since it may have become the leader.
  await cluster.leader([...cluster.members, fourth]);
  await cluster.removeMember(fourth);
  const { code } = await fourth.ended();
  trial.expect(code === REMOVED, `the removed member exited with ${code}`);
  fourth.connection.close();
  trial.healed();
}

async function transfer(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const [target, other] = cluster.others(leader);
  const id = (await target!.connection.status()).header?.memberId ?? 0n;
  const { signal } = await target!.kill();
  const at = performance.now();
  const result = await leader.connection.moveLeader(id).then(
    () => "ok",
    (error: Error) => error.message,
  );
  must(result !== "ok", "leadership was transferred to a dead member");
  await trial.writes(20, 3 * ELECTION_MS + 5000);
  trial.proved(
    signal === "SIGKILL",
    `transfer to ${target!.name}, which is down: "${result}"; writes resumed after ${Math.round(performance.now() - at)} ms`,
  );
  const again = await cluster.leader([leader, other!]);
  trial.expect(again === leader, `${again.name} leads instead of ${leader.name}`);
  target!.start();
  await cluster.transferLeadership(target!);
  await trial.writes(20);
  trial.note(`${target!.name} took over under load once it was back`);
  trial.healed();
}

export const MEMBERSHIP: readonly Scenario[] = [
  {
    id: "F16",
    title: "remove the leader, replace a dead member, crash during a change",
    holds: "S1 S4",
    members: 3,
    run: replace,
  },
  { id: "F17", title: "two leaders change the membership at once", holds: "S1", members: 3, run: changeTwice },
  {
    id: "F18",
    title: "promote a learner, then lose the leader",
    holds: "quorum available",
    members: 3,
    run: promoteThenLose,
  },
  {
    id: "F19",
    title: "transfer to a dead member under load",
    holds: "fails clean, resumes",
    members: 3,
    run: transfer,
  },
];
