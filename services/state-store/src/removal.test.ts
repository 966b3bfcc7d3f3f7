import { memoryTmpdir, startTickingClock } from "@trireme/testkit";
import { afterAll, beforeAll, expect, it } from "vitest";
import { StoreHarness } from "./app-harness.ts";

const FAST = { heartbeatMs: 50, electionMs: 600 };

let harness: StoreHarness;

beforeAll(async () => {
  harness = await StoreHarness.create(memoryTmpdir(), startTickingClock());
  const configs = [await harness.config("one", "127.1.4.1", FAST), await harness.config("two", "127.1.4.2", FAST)];
  const initialCluster = new Map(configs.map((each) => [each.name, `${each.address}:${each.peerPort}`]));
  for (const config of configs) await harness.start({ ...config, initialCluster });
});

afterAll(() => harness.close());

// Regression test for bug B24. A leader normally transfers leadership before removal; here it removes itself directly.
it("a removed leader keeps running until the remaining voter, which may need its vote, has applied the removal", async () => {
  const leaderOf = () => [...harness.apps].find(([, { replica }]) => replica.status().role === "leader");
  await expect.poll(() => leaderOf()?.[0]).toBeDefined();
  const [name, { replica }] = leaderOf()!;
  const { id } = replica.store.members.list().find((member) => member.name === name)!;
  // Bypass the membership request, which transfers the leadership first.
  await expect
    .poll(() => replica.changeMembers({ op: "remove", id }, { $case: "memberRemove", value: { id } }))
    .toMatchObject({ result: {} });
  await expect.poll(() => harness.removed).toContain(name);
  expect(harness.memberCountsAtRemoval.get(name)).toEqual([1]);
  await expect.poll(() => leaderOf()?.[0]).toBe(name === "one" ? "two" : "one");
});
