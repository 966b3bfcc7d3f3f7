import { join } from "node:path";
import { PERSISTENTVOLUMES } from "@trireme/api";
import { type Prng, sleep } from "@trireme/base";
import { hasHadData } from "@trireme/contracts";
import { pick } from "../control/scenario.ts";
import { LOCAL_PATH } from "./agent/agent.ts";
import { type Inode, rowsIn } from "./machine/disk.ts";
import type { Machine } from "./machine/machine.ts";
import type { FaultName } from "./matrix.ts";
import type { World } from "./world.ts";

/** Unnoticed; noticed; beyond a failover and `max_loss`; beyond the patience of a transfer. */
const DURATIONS_MS = [
  [500, 4000],
  [500, 4000],
  [6000, 30_000],
  [6000, 30_000],
  [45_000, 90_000],
  [125_000, 140_000],
] as const;
const CLOCK_OFFSETS_MS = [20_000, 3600_000, 40 * 86_400_000];
/** Longer than the time between two sweeps of an agent. */
const SWEEP_MS = 6000;

/** Injects a fault for `ms`, and resolves once it is repaired. */
type Fault = (world: World, victim: Machine, ms: number) => Promise<void>;

const FAULTS: Record<FaultName, Fault> = {
  async "power cut"(world, victim, ms) {
    victim.powerOff();
    victim.powerCuts += 1;
    await sleep(ms);
    victim.powerCuts -= 1;
    world.revive(victim);
  },
  async "agent crash"(world, victim, ms) {
    world.agents.get(victim.name)!.process.isAlive = false;
    await sleep(ms);
    world.revive(victim);
  },
  async "agent restart"(world, victim, ms) {
    const agent = world.agents.get(victim.name)!;
    agent.terminate();
    do await sleep(ms);
    while (agent.process.isAlive);
    world.revive(victim);
  },
  async "frozen agent"(world, victim, ms) {
    const { prng } = world.context;
    // The agent of an overloaded machine runs for moments, in which some of its requests complete.
    const isOverloaded = prng.int(0, 2) === 0;
    for (let leftMs = ms; leftMs > 0;) {
      const pauseMs = isOverloaded ? Math.min(leftMs, prng.int(3000, 20_000)) : ms;
      world.agents.get(victim.name)!.process.pause(pauseMs);
      const periodMs = pauseMs + prng.int(1, 200);
      await sleep(periodMs);
      leftMs -= periodMs;
    }
  },
  async "network cut"(_, victim, ms) {
    victim.cuts += 1;
    await sleep(ms);
    victim.cuts -= 1;
  },
  async "reboot without network"(world, victim, ms) {
    const offMs = world.context.prng.int(0, ms);
    await Promise.all([FAULTS["network cut"](world, victim, ms + 5000), FAULTS["power cut"](world, victim, offMs)]);
  },
  async "container crash"(_, victim) {
    for (const { process } of victim.containers.values()) process.isAlive = false;
  },
  async "controller crash"({ servers }) {
    servers.restartLeaders();
  },
  async "server outage"({ servers }, _, ms) {
    servers.stop();
    await sleep(ms);
    servers.start();
  },
  async "lossy API"({ servers }, _, ms) {
    servers.lossRate = 0.2;
    await sleep(ms);
    servers.lossRate = 0;
  },
  async "wrong clock"({ context: { prng } }, victim, ms) {
    victim.clockOffsetMs = pick(prng, CLOCK_OFFSETS_MS) * pick(prng, [-1, 1]);
    victim.note(`the clock steps by ${victim.clockOffsetMs / 1000} s`);
    await sleep(ms);
    victim.clockOffsetMs = 0;
  },
  async "failing repositories"({ context, repositories }, _, ms) {
    repositories.failureRate = pick(context.prng, [0.2, 1]);
    await sleep(ms);
    repositories.failureRate = 0;
  },
  async "full disk"(_, { disk }, ms) {
    disk.isFull = true;
    await sleep(ms);
    disk.isFull = false;
  },
  "missing folder": hideFolder,
  async "stale caches"({ context: { prng, time }, servers }, victim, ms) {
    const until = time.monotonic() + ms;
    const areControllersStale = prng.int(0, 2) === 0;
    const subjects = new Map<string, boolean>();
    servers.staleUntil = (process, subject) => {
      if (!subjects.has(subject)) subjects.set(subject, prng.int(0, 1) === 0);
      const isAgent = "machine" in process && process.machine === victim;
      return (areControllersStale ? process.name === "controllers" : isAgent) && subjects.get(subject) ? until : 0;
    };
    await sleep(ms);
    servers.staleUntil = undefined;
  },
  async "wrong verdict"(world, victim, ms) {
    await world.declareDead(victim);
    await sleep(ms);
  },
  async expiry(world, _, ms) {
    world.isExpiring = true;
    await sleep(Math.max(ms, SWEEP_MS));
    world.isExpiring = false;
  },
};

/** Moves the folder of a volume away, and later back, unless the cluster has given the volume other data there. */
async function hideFolder({ context: { prng }, servers }: World, victim: Machine, ms: number): Promise<void> {
  const { disk } = victim;
  const names = servers.objects(PERSISTENTVOLUMES).flatMap((one) => (hasHadData(one) ? one.metadata.name : []));
  const present = names.filter((name) => disk.find(join(LOCAL_PATH, name)));
  if (present.length === 0) return;
  const name = pick(prng, present);
  const path = join(LOCAL_PATH, name);
  const away = `/moved-${crypto.randomUUID()}`;
  const stamp = (): string | undefined => disk.find(join(LOCAL_PATH, "_stamps", name))?.text;
  const crash = (folder: Inode | undefined): void => {
    for (const { mounts, process } of victim.containers.values())
      if ([...mounts.values()].some((one) => one === folder)) process.isAlive = false;
  };
  const move = (from: string, to: string): void => {
    victim.note(`someone moves ${from} to ${to}`);
    disk.rename(from, to);
    disk.sync(disk.root);
  };
  const before = stamp();
  if (prng.int(0, 2) > 0) crash(disk.get(path));
  move(path, away);
  await sleep(ms);
  // A standby gets a new folder, which stays empty while the database has no primary.
  const successor = disk.find(path);
  if (successor !== undefined && (rowsIn(successor) !== undefined || stamp() !== before)) return;
  crash(successor);
  disk.remove(path);
  move(away, path);
}

export function drawDuration(prng: Prng, limitMs: number): number {
  const [minMs, maxMs] = pick(prng, DURATIONS_MS);
  return Math.min(limitMs, prng.int(minMs, maxMs));
}

/** Injects a fault for `ms`, and resolves once it is repaired. Faults of the servers ignore `victim`. */
export async function inject(world: World, name: FaultName, victim: Machine, ms: number): Promise<void> {
  const { count, note } = world.context;
  note(`FAULT: ${name} (${victim.name})`);
  count(name);
  await FAULTS[name](world, victim, ms);
  note(`REPAIR: ${name} (${victim.name})`);
}
