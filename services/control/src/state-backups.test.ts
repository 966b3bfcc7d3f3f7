import { expect, it } from "vitest";
import { dueAt } from "./state-backups.ts";

const MINUTE_MS = 60_000;

it.each([
  ["the leader saves a change at once", 12, true, 12],
  ["the leader saves an unchanged state hourly", 9, true, 70],
  ["another server saves a change that the leader has not saved", 12, false, 17],
])("%s", (_, changed, isLeader, due) => {
  expect(dueAt({ savedAt: 10 * MINUTE_MS, changedAt: changed * MINUTE_MS }, isLeader)).toBe(due * MINUTE_MS);
});
