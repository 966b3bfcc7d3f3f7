import { setImmediate } from "node:timers/promises";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { hostObject } from "../../auth/node/host-records.ts";
import { ServerList, readinessOf } from "./server-list.ts";

const RENEWED = { atMs: 0, isNew: true, isUnreachable: false };

it("keeps a server whose Lease is late until its port is unreachable, or the Lease expires", () => {
  expect([1000, 6000, 13_000].map((now) => readinessOf(RENEWED, now))).toEqual([true, undefined, false]);
  expect(readinessOf({ ...RENEWED, isUnreachable: true }, 6000)).toBe(false);
});

it("does not take the Lease of a dead server, found at the start, for a renewal", () => {
  expect(readinessOf({ ...RENEWED, isNew: false }, 1000)).toBeUndefined();
});

it.each([
  [["a"], 3],
  [["a", "b"], 11],
])("one of the servers %j renews its Lease %i times in 40 s", async (names, expected) => {
  const clock = new ManualClock();
  const hosts = names.map((name) => ({ object: hostObject({ name, role: "server", address: "", hostId: name }, 0) }));
  let renewals = 0;
  const pipeline = { patch: async () => ++renewals, get: async () => ({ object: {} }), update: async () => {} };
  const cache = { of: () => ({ range: () => hosts, get: () => undefined }), subscribe: () => {} };
  const reads = { fresh: async () => true };
  new ServerList({ pipeline, cache, reads, clock, log: silentLogger, name: "a" } as never).start();
  while (clock.now() < 40_000) {
    await setImmediate();
    clock.advance(1000);
  }
  expect(renewals).toBe(expected);
});
