import { type Clock, systemClock } from "@trireme/base";
import { createMemoryStore } from "@trireme/store-client";
import { silentLogger as log } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { CREDENTIALS } from "../storage/keys.ts";
import { WatchCache } from "../storage/watch-cache.ts";
import { CredentialRecords } from "./credential-records.ts";

function open(clock: Clock = systemClock) {
  const store = createMemoryStore();
  const cache = new WatchCache({ store, resources: [CREDENTIALS], clock, log });
  onTestFinished(() => cache.stop());
  return { store, cache, records: new CredentialRecords({ store, cache, clock, log }) };
}

const of = (name: string) => ({ user: { name, groups: [] }, issuedAt: 0, expiresAt: 4e12 });

it("enforces a revocation before the cache of a restarted server is filled", async () => {
  const { records } = open();
  await records.revokeUser("ann");
  expect([await records.isRevoked(of("ann"), false), await records.isRevoked(of("bob"), false)]).toEqual([true, false]);
});

it("ends only the own oldest sessions of a user with too many", async () => {
  const { store, cache, records } = open();
  await cache.start();
  const sessions = Array.from({ length: 53 }, (_, i) => ({ ...of(i === 0 ? "ann" : "eve"), session: `${100 + i}` }));
  for (const session of sessions) {
    await records.add(session);
    await cache.waitFor(await store.readRevision(), 10_000);
  }
  const revoked = await Promise.all(sessions.slice(0, 4).map((one) => records.isRevoked(one, false)));
  expect(revoked).toEqual([false, true, true, false]);
});

it("records the use of a certificate once a day", async () => {
  let hours = 0;
  const { store, cache, records } = open({
    ...systemClock,
    now: () => hours * 3600_000,
    monotonic: () => hours * 3600_000,
  });
  await cache.start();
  for (hours of [1, 20, 25]) {
    records.observe({ ...of("ann"), key: "k" });
    await cache.waitFor(await store.readRevision(), 10_000);
    await expect
      .poll(() => records.list())
      .toMatchObject([{ time: 3600_000, usedAt: (hours < 25 ? 1 : 25) * 3600_000 }]);
  }
});

it("ends a later certificate for a key that a revoked user has used", async () => {
  const { store, cache, records } = open();
  await cache.start();
  const synced = async () => cache.waitFor(await store.readRevision(), 10_000);
  await records.add({ ...of("ann"), key: "stolen" }).then(synced);
  await records.revokeUser("ann").then(synced);
  const later = (key: string) => records.isRevoked({ ...of("ann"), issuedAt: Date.now() + 1000, key }, false);
  expect([await later("stolen"), await later("new")]).toEqual([true, false]);
});
