import { expect, it } from "vitest";
import { obstacleOf } from "./probe.ts";

const ANSWERS: Record<string, string> = {
  "203.0.113.1 80": "expected",
  "203.0.113.2 80": "redirect",
  "203.0.113.2 443": "expected",
  "203.0.113.3 80": "old site",
  "2001:db8::3 80": "old site",
};

it.each([
  [["10.0.0.1"], "here", 0],
  [["203.0.113.1"], "here", 1],
  [["203.0.113.2"], "here", 2],
  [["10.0.0.1", "2001:db8::1"], "here", 1],
  [["10.0.0.1", "2001:db8::3"], "not this cluster", 2],
  [["203.0.113.1", "203.0.113.3"], "not this cluster", 3],
  [["203.0.113.4"], "does not respond", 1],
  [[], "no public address", 0],
  [["203.0.113.1", "10.0.0.2"], "no public address", 0],
  [["169.254.169.254"], "no public address", 0],
  [["::ffff:127.0.0.1"], "no public address", 0],
])("a host with the addresses %j: %s, after %i requests", async (addresses, verdict, expected) => {
  let requests = 0;
  const obstacle = await obstacleOf("a.test", ["10.0.0.1"], "expected", {
    currentAddresses: async () => addresses,
    async probe(address, port) {
      requests++;
      return ANSWERS[`${address} ${port}`];
    },
  });
  expect(obstacle ?? "here").toContain(verdict);
  expect(requests).toBe(expected);
});
