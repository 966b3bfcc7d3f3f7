import { memoryTmpdir, startTickingClock } from "@trireme/fixtures";
import { expect, it, onTestFinished } from "vitest";
import { StoreHarness } from "../testing/app-harness.ts";

// Regression tests for bug B24: the remaining voter of two may need the vote of the removed one.

const FAST = { heartbeatMs: 50, electionMs: 600 };

/** Starts two members, and lets the leader remove itself. */
async function removeLeader() {
  const clock = startTickingClock();
  const harness = await StoreHarness.create(memoryTmpdir(), clock);
  onTestFinished(() => harness.close());
  const configs = [await harness.config("one", "127.1.4.1", FAST), await harness.config("two", "127.1.4.2", FAST)];
  const initialCluster = new Map(configs.map((each) => [each.name, `${each.address}:${each.peerPort}`]));
  for (const config of configs) await harness.start({ ...config, initialCluster });
  const leaderOf = () => [...harness.apps].find(([, { replica }]) => replica.status().role === "leader");
  const members = () => leaderOf()?.[1].replica.store.members.list() ?? [];
  await expect.poll(() => members().filter(({ name }) => name !== "")).toHaveLength(2);
  const [removed, { replica }] = leaderOf()!;
  const { id } = members().find(({ name }) => name === removed)!;
  // Bypass the membership request, which transfers the leadership first.
  await expect
    .poll(() => replica.changeMembers({ op: "remove", id }, { $case: "memberRemove", value: { id } }))
    .toMatchObject({ result: {} });
  const remaining = { ...configs.find(({ name }) => name !== removed)!, initialCluster };
  return { clock, harness, removed, remaining, leader: () => leaderOf()?.[0] };
}

it("a removed leader keeps running until the remaining voter has applied the removal", async () => {
  const { harness, removed, remaining, leader } = await removeLeader();
  await expect.poll(() => harness.removed).toContain(removed);
  expect(harness.memberCountsAtRemoval.get(removed)).toEqual([1]);
  await expect.poll(leader).toBe(remaining.name);
});

it("a removed leader waits for an unreachable voter without a time limit", async () => {
  const { clock, harness, removed, remaining, leader } = await removeLeader();
  await harness.stop(remaining.name);
  clock.advance(60_000);
  // On a busy machine, the voter may have reported the removal before it stopped.
  expect(harness.memberCountsAtRemoval.get(removed)).toBeOneOf([undefined, [1]]);
  await harness.start(remaining);
  await expect.poll(leader).toBe(remaining.name);
  await expect.poll(() => harness.removed).toEqual([removed]);
});
