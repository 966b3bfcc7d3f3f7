/** Rounds on three machines that are each server and node. Times are in ms since the epoch. */
import { readFileSync } from "node:fs";
import { loadavg } from "node:os";
import { sleep } from "@trireme/base";
import { freshCopyOf } from "@trireme/contracts";
import { cachedStatus, getJson, isReady, livePods, status, triOk } from "../../e2e/cluster.ts";
import { expectThat, within } from "../../e2e/process.ts";
import type { MemberWriters } from "./members.ts";
import { type Times, longestPause, resumedAt } from "./pauses.ts";
import type { BlogWriter } from "./writers.ts";

export const MACHINES = ["server1", "server2", "server3"];
/** The machine with the database's primary, the uploads, the virtual IP, or the leader of the store. */
export const ROLES = ["primary", "uploads", "address", "leader"] as const;
type Role = (typeof ROLES)[number];

/** `max_loss` in compose.three-machines.yaml. */
const MAX_LOSS_MS = 120_000;
/** Longer than Patroni's lock lasts, so that a round also sees a primary that steps down late. */
const HOLD_MS = 40_000;
const NO_MAJORITY_MS = 60_000;
/** The blog works once it has not paused for this long. */
const STEADY_MS = 5_000;

/** The blog, and its writers. */
export interface Site {
  readonly address: string;
  readonly visitors: BlogWriter;
  readonly members: MemberWriters;
}

async function local(begin: string, end: string, ...machines: string[]): Promise<() => Promise<unknown>> {
  await triOk("local", begin, ...machines);
  return () => triOk("local", end, ...machines);
}

/** Each causes a fault, and returns a function that ends it. */
export const FAULTS = {
  kill: (machine: string) => local("kill", "start", machine),
  freeze: (machine: string) => local("freeze", "thaw", machine),
  cut: (machine: string) => local("cut", "heal", machine),
  /** Stops the store and the control process on this machine and on the next. */
  async majority(machine: string) {
    const { servers } = await status();
    const stopped = [0, 1].map((i) => servers[(MACHINES.indexOf(machine) + i) % servers.length]!);
    for (const { pids } of stopped) for (const pid of [pids.store, pids.control]) process.kill(pid, "SIGSTOP");
    return () => triOk("local", "thaw", ...stopped.map(({ name }) => name));
  },
  async blackout() {
    const start = await local("kill", "start", ...MACHINES);
    await start();
    return async () => {};
  },
};
export type Fault = keyof typeof FAULTS;

export interface Result {
  readonly fault: Fault;
  readonly machine: string;
  readonly roles: readonly Role[];
  /** The seconds from the start of the fault to each event, or the length of a time span. */
  readonly seconds: Readonly<Record<string, number>>;
}

/** Polls slowly, since most probes start a process. */
const until = <T>(what: string, probe: () => Promise<T> | T): Promise<T> =>
  within(300_000, what, () => sleep(1_000).then(probe));

/** Returns the machine to which this one sends the packets for an address. A host's MAC ends like its address. */
export async function holderOf(address: string): Promise<string | undefined> {
  const row = readFileSync("/proc/net/arp", "utf8")
    .split("\n")
    .find((line) => line.startsWith(`${address} `));
  const last = Number.parseInt(row?.split(/ +/)[3]?.slice(-2) ?? "", 16);
  return (await cachedStatus()).servers.find((server) => server.address.endsWith(`.${last}`))?.name;
}

async function rolesOf({ address, members }: Site): Promise<Record<Role, string | undefined>> {
  return {
    primary: members.counts.at(-1)?.machine,
    uploads: (await livePods("app.kubernetes.io/name=backend", "blog"))[0].spec.nodeName,
    address: await holderOf(address),
    leader: (await status()).servers.find(({ leader }) => leader)?.name,
  };
}

function acknowledgements({ visitors, members }: Site, since: number): Record<"commit" | "article" | "upload", Times> {
  const timesOf = (writes: readonly { sentAt: number; doneAt: number }[]): number[] =>
    writes.filter(({ sentAt }) => sentAt > since).map(({ doneAt }) => doneAt);
  return { commit: timesOf(members.counts), article: timesOf(visitors.rows), upload: timesOf(visitors.uploads) };
}

function expectSteady(site: Site, since: number): void {
  const now = Date.now();
  for (const [kind, times] of Object.entries(acknowledgements(site, since)))
    expectThat(resumedAt(since, [...times, now]) < now - STEADY_MS, `no ${kind} is stored`);
}

/** Waits until the blog works, all its pods are ready, and Trireme reports only set-aside uploads or a busy CPU. */
export async function settle(site: Site): Promise<void> {
  const since = Date.now();
  await until("the blog is whole", async () => {
    expectSteady(site, since);
    for (const node of (await getJson("nodes")).items) expectThat(isReady(node), `${node.metadata.name} is not ready`);
    for (const pod of (await getJson("pods", "-n", "blog")).items) {
      const isSettled = pod.status.phase === "Succeeded" || (isReady(pod) && !pod.metadata.deletionTimestamp);
      expectThat(isSettled, `pod ${pod.metadata.name} is not ready`);
    }
    const volume = await getJson("pv", (await getJson("pvc", "uploads", "-n", "blog")).spec.volumeName);
    expectThat(freshCopyOf(volume) !== undefined, "the uploads have no fresh copy");
    const { health } = JSON.parse(await triOk("status", "-o", "json"));
    // The machines share their cores with other tests.
    const isExpected = ({ id }: { id: string }): boolean => id.includes("writes/uploads/") || id.startsWith("cpu/");
    expectThat(health.state !== "Unknown" && health.problems.every(isExpected), JSON.stringify(health));
  });
}

/**
 * Fails a machine, given by its name or its role, until the blog works again. Then ends the fault. Throws if a write is
 * lost that must not be, if two primaries acknowledge, or if the blog does not recover by itself.
 */
export async function runRound(fault: Fault, target: string, site: Site): Promise<Result> {
  const holders: Record<string, string | undefined> = await rolesOf(site);
  const machine = holders[target] ?? target;
  const roles = ROLES.filter((role) => fault === "blackout" || holders[role] === machine);
  const failedAt = Date.now();
  const end = await FAULTS[fault](machine);
  const downAt = Date.now();
  const seconds: Record<string, number> = {};
  const record = (name: string, ms: number): void => {
    seconds[name] = Math.round(ms / 100) / 10;
  };

  if (holders["address"] === machine && fault !== "majority" && fault !== "blackout") {
    await within(300_000, "the address moves", async () =>
      expectThat((await holderOf(site.address)) !== machine, "no"),
    );
    record("address moved", Date.now() - failedAt);
  }
  await sleep(downAt + (fault === "majority" ? NO_MAJORITY_MS : HOLD_MS) - Date.now());
  if (fault !== "majority") await until("the blog works", () => expectSteady(site, downAt));
  for (const [kind, times] of Object.entries(acknowledgements(site, downAt)))
    record(`${kind} stored`, resumedAt(downAt, times) - failedAt);

  site.members.verify();
  // Without a majority, no command runs in a pod.
  const lost = fault === "majority" ? [] : await site.visitors.verify({ from: failedAt - MAX_LOSS_MS, to: downAt });
  record("uploads lost", Math.max(0, ...lost.map(({ doneAt }) => downAt - doneAt)));
  console.error(`${fault} ${machine} (${roles.join(", ")}), load ${loadavg()[0]}: ${JSON.stringify(seconds)}`);

  const endedAt = Date.now();
  await end();
  await settle(site);
  record("whole after the return", Date.now() - endedAt);
  record("longest pause after the return", longestPause(endedAt, acknowledgements(site, endedAt).article));
  const failures = site.visitors.failures().filter((sentAt) => sentAt >= failedAt).length;
  console.error(`  whole after ${seconds["whole after the return"]} s; ${failures} requests have failed`);
  site.members.verify();
  await site.visitors.verify();
  expectThat(fault !== "majority" || failures === 0, `${failures} requests have failed without a majority`);
  return { fault, machine, roles, seconds };
}
