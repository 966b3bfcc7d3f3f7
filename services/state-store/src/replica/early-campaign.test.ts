import { expect, it } from "vitest";
import { EarlyCampaign } from "./early-campaign.ts";

const VOTERS = [1n, 2n, 3n];

it("campaigns once, when the lowest member is connected to a majority", () => {
  const campaign = new EarlyCampaign();
  const connected = [[], [3n], [2n, 3n]];
  expect(connected.map((ids) => campaign.tick(1n, VOTERS, false, (id) => ids.includes(id)))).toEqual([
    false,
    true,
    false,
  ]);
});

it("does not campaign on another member, or after a leader was seen", () => {
  expect(new EarlyCampaign().tick(2n, VOTERS, false, () => true)).toBe(false);
  const campaign = new EarlyCampaign();
  expect([true, false].map((hasLeader) => campaign.tick(1n, VOTERS, hasLeader, () => true))).toEqual([false, false]);
});
