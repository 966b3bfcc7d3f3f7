import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Member } from "../member.ts";
import type { Scenario } from "../scenario.ts";
import { sleep } from "@trireme/base";
import { LeasePromises } from "../../guarantees/lease-promises.ts";
import { must } from "../../guarantees/violation.ts";
import type { Trial } from "../trial.ts";
import { until } from "../waiting.ts";
import { rangeEndOf } from "../watchers.ts";
import { newLeaseId } from "../lease-holders.ts";
import { writeMany } from "./snapshots.ts";

const HOUR_SECONDS = 3600;

/** Rates of the skewed clocks. Lease holders allow for a slightly higher rate. */
const FAST = 1.2;
const SLOW = 0.8;

/** Interval in seconds at which libfaketime rereads its configuration file. */
const LOOK_SECONDS = 1;

/**
 * Restarts a member under libfaketime and returns a function that sets its clock. If `monotonic` is true, the monotonic
 * clock is faked too.
 */
async function withClock(member: Member, clock: string, monotonic: boolean): Promise<(clock: string) => Promise<void>> {
  const library = ["x86_64", "aarch64"]
    .map((arch) => `/usr/lib/${arch}-linux-gnu/faketime/libfaketimeMT.so.1`)
    .find((file) => existsSync(file));
  must(library !== undefined, "libfaketime is installed: apt-get install faketime");
  const file = join(member.dir, "clock");
  writeFileSync(file, clock);
  await member.stop();
  member.start({
    env: {
      LD_PRELOAD: library,
      FAKETIME_TIMESTAMP_FILE: file,
      FAKETIME_CACHE_DURATION: String(LOOK_SECONDS),
      ...(monotonic ? {} : { FAKETIME_DONT_FAKE_MONOTONIC: "1" }),
    },
  });
  return async (next) => {
    writeFileSync(file, next);
    await sleep(1000 * LOOK_SECONDS + 500);
  };
}

/** Returns the member's wall clock skew in milliseconds, measured by triggering a log message. */
async function errorOf(trial: Trial, member: Member): Promise<number> {
  const before = trial.logOf(member).length;
  await trial.writes(3);
  await until(`${member.name} to write a snapshot`, async () => {
    await member.connection.defragment();
    return trial
      .logOf(member)
      .slice(before)
      .some(({ msg }) => msg === "snapshot written");
  });
  const now = Date.now();
  return trial.logOf(member).findLast(({ msg }) => msg === "snapshot written")!.at - now;
}

async function wrongClocks(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const [first, second] = cluster.members;
  const jump = await withClock(first!, "+0", false);
  await cluster.transferLeadership(first!);
  const errors: number[] = [];
  for (const seconds of [HOUR_SECONDS, -HOUR_SECONDS]) {
    await jump(`${seconds > 0 ? "+" : ""}${seconds}`);
    // Poll, since libfaketime only rereads its configuration periodically.
    const wrong = await until(`the clock of ${first!.name} to jump`, async () => {
      const ms = await errorOf(trial, first!);
      return Math.abs(ms - seconds * 1000) < 60_000 && ms;
    });
    errors.push(wrong);
    await trial.writes(20);
    await jump("+0");
  }
  trial.proved(
    errors[0]! > 3.5e6 && errors[1]! < -3.5e6,
    `${first!.name} led with its wall clock off by ${errors.map((ms) => `${Math.round(ms / 1000)} s`).join(" and ")}`,
  );

  // Now skew the monotonic clocks too: the leader's runs fast, a follower's runs slow.
  await withClock(second!, `+0 x${FAST}`, true);
  await withClock(first!, `+0 x${SLOW}`, true);
  await cluster.transferLeadership(second!);
  const both = [second!, first!];
  const begun = performance.now();
  const earlier = await Promise.all(both.map((member) => errorOf(trial, member)));
  // Let leases be granted, renewed and expired while the leader's clock runs fast.
  await sleep(5000);
  const later = await Promise.all(both.map((member) => errorOf(trial, member)));
  const passed = performance.now() - begun;
  const rates = later.map((ms, i) => 1 + (ms - earlier[i]!) / passed);
  trial.proved(
    rates[0]! > 1.1 && rates[1]! < 0.9,
    `${second!.name} led at rate ${rates[0]!.toFixed(2)}, ${first!.name} followed at ${rates[1]!.toFixed(2)}`,
  );
  for (const member of [first!, second!]) {
    await member.stop();
    member.start();
    await cluster.leader();
  }
  trial.healed();
}

const STORM = { leases: 10_000, keys: 500, ttlSeconds: 20 };

/**
 * Time allowed for mass expiry. A leader revokes 1,000 leases per second, and a new leader extends every lease by an
 * election timeout.
 */
const STORM_TIMEOUT_MS = 30_000;

async function leaseStorm(trial: Trial): Promise<void> {
  const { cluster } = trial;
  const leader = await cluster.leader();
  const prefix = `${trial.prefix}storm/`;
  const promises = new LeasePromises<string>(1);
  const keys: string[] = [];
  const before = await leader.connection.leases();
  await writeMany(leader, STORM.leases, async (i) => {
    const id = newLeaseId();
    const key = `${prefix}${id}`;
    const sentAt = performance.now();
    const { TTL } = await leader.connection.grant(id, STORM.ttlSeconds);
    if (i >= STORM.leases - STORM.keys) {
      await leader.connection.put(key, "held", { lease: id });
      promises.add(key, sentAt, Number(TTL));
      keys.push(key);
    }
  });
  const deletedAt = new Map<string, number>();
  const [other] = cluster.others(leader);
  const held = await other!.connection.leases();
  await leader.kill();
  const successor = await cluster.leader(cluster.others(leader));
  // Poll the keys: a missing one has expired.
  const end = rangeEndOf(prefix).toString();
  const deadline = performance.now() + STORM.ttlSeconds * 1000 + STORM_TIMEOUT_MS;
  while (deletedAt.size < keys.length) {
    must(performance.now() < deadline, `L1: ${keys.length - deletedAt.size} leases did not expire`);
    const at = performance.now();
    const { kvs } = await successor.connection.range(prefix, { end, timeoutMs: 10_000 });
    const existing = new Set(kvs.map(({ key }) => key.toString()));
    const now = performance.now();
    for (const key of keys) if (!existing.has(key) && !deletedAt.has(key)) deletedAt.set(key, now);
    await sleep(Math.max(0, 100 - (performance.now() - at)));
  }
  const early = keys.filter((key) => promises.earlyMs(key, deletedAt.get(key)!) > 0);
  trial.expect(early.length === 0, `T1: ${early.length} of ${keys.length} leases expired early`);
  await until(
    "the remaining leases to expire",
    async () => (await successor.connection.leases()) <= before + 10,
    STORM_TIMEOUT_MS,
  );
  const lateMs = Math.round(-Math.max(...keys.map((key) => promises.earlyMs(key, performance.now()))));
  trial.proved(
    held > before + 1000,
    `${held} leases when ${leader.name} was killed; all had expired ${lateMs} ms after the last TTL`,
  );
  leader.start();
  trial.healed();
}

export const CLOCKS: readonly Scenario[] = [
  {
    id: "F20",
    title: "wall clock +-1 h, clocks 20 % fast and slow",
    holds: "S8 T1",
    members: 3,
    clockRate: 1.25,
    run: wrongClocks,
  },
  { id: "F21", title: "10 k leases expire across a failover", holds: "T1", members: 3, run: leaseStorm },
];
