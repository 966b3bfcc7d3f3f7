import { dirname } from "node:path";
import { pollUntil, retryUntil, sleep } from "@trireme/base";
import { handOver, setUnschedulable } from "@trireme/controller";
import { shutdownDoneFileOf } from "@trireme/machine";
import { pick } from "../control/scenario.ts";
import { SHUTDOWN_FILE } from "./agent/agent.ts";
import { violation } from "./ledger.ts";
import { Inode } from "./machine/disk.ts";
import type { Machine } from "./machine/machine.ts";
import { settle } from "./oracle.ts";
import { PATIENT, type World } from "./world.ts";

/** As in `tri node shutdown`. */
const SHUTDOWN = { seconds: 120, timeoutMs: 135_000 };

const protectedClaims = (world: World): string[] =>
  world.services().flatMap(({ claims, service }) => (service.protection === "max_loss" ? claims : []));

/** Returns a machine that has a volume with `max_loss`, if there is such a volume. */
export function leavingMachine(world: World): Machine {
  const homes = protectedClaims(world).flatMap((claim) => world.homeOf(claim) ?? []);
  return pick(world.context.prng, homes.length > 0 ? homes : world.machines);
}

async function whileCordoned({ client }: World, machines: readonly Machine[], work: () => Promise<unknown>) {
  const patient = { ...PATIENT, retryIf: () => true };
  for (const { name } of machines) await retryUntil(() => setUnschedulable(client, name, true), patient);
  await work();
  for (const { name } of machines) await retryUntil(() => setUnschedulable(client, name, false), patient);
}

/** Runs the steps of a drain that move data, and uncordons the machine. */
export function drain(world: World, machine: Machine): Promise<void> {
  const { client, context } = world;
  const now = (): number => context.time.monotonic();
  context.note(`USER: drains ${machine.name}`);
  return whileCordoned(world, [machine], () => handOver({ client, now, sleep, deadline: Infinity }, machine.name));
}

/** Shuts a machine down in order. It stays off. */
export async function shutDown(world: World, machine: Machine): Promise<void> {
  const { disk } = machine;
  world.context.note(`USER: shuts down ${machine.name}`);
  disk.makeFolders(dirname(SHUTDOWN_FILE));
  disk.put(SHUTDOWN_FILE, Object.assign(new Inode("file"), { text: String(SHUTDOWN.seconds) }));
  const isDone = (): boolean => disk.find(shutdownDoneFileOf(SHUTDOWN_FILE)) !== undefined;
  await pollUntil(isDone, { intervalMs: 100, timeoutMs: SHUTDOWN.timeoutMs });
  world.lose(machine, "power");
}

/**
 * Lets a machine leave without a fault. Its volumes with `max_loss` must have moved by then. If the other machines are
 * cordoned, these volumes stay, and their later failover must lack no row.
 */
export async function leaveUndisturbed(world: World): Promise<true> {
  const { context, ledger } = world;
  const machine = leavingMachine(world);
  const others = world.machines.filter((one) => one !== machine);
  const losses = ledger.remainders.length;
  const how = pick(context.prng, ["drain", "shutdown", "shutdown without a successor"]);
  if (how === "drain") await drain(world, machine);
  else if (how === "shutdown") await shutDown(world, machine);
  else await whileCordoned(world, others, () => shutDown(world, machine));
  const left = protectedClaims(world).find((claim) => world.homeOf(claim) === machine);
  if (left !== undefined && how !== "shutdown without a successor")
    throw violation("planned is lossless", `the ${how} has left ${left} on ${machine.name}`);
  await settle(world);
  const lost = ledger.remainders[losses];
  if (lost !== undefined) throw violation("planned is lossless", `the ${how} has lost rows of ${lost.claim}`);
  return true;
}
