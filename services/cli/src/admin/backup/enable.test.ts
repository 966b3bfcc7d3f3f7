import { clusterSettings } from "@trireme/contracts";
import { expect, it } from "vitest";
import { checkPeers, scheduleOf } from "./enable.ts";

it.each([
  ["1m", "*/1 * * * *"],
  ["60m", "0 */1 * * *"],
  ["6h", "0 */6 * * *"],
  ["24h", "0 0 * * *"],
])("--every %s is the schedule %s", (every, schedule) => {
  expect(clusterSettings({ "backup.schedule": scheduleOf({ every })! })["backup.schedule"]).toBe(schedule);
});

it.each(["30s", "0m", "7m", "90m", "48h"])("--every %s is refused", (every) => {
  expect(() => scheduleOf({ every })).toThrow("does not divide");
});

it("copies between machines need two nodes", () => {
  const node = (name: string) => ({ metadata: { name } });
  expect(() => checkPeers([node("a")])).toThrow("need a second node");
  checkPeers([node("a"), node("b")]);
});
