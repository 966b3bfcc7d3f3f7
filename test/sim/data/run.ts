import nodeCrypto from "node:crypto";
import { podSpecOf } from "@trireme/api";
import { createPrng, pollUntil, sleep, within } from "@trireme/base";
import { backUpProject } from "@trireme/operations";
import { listMembers, startStopped, stopWorkloads } from "@trireme/release";
import { VirtualTime } from "@trireme/simulator";
import { type PlaySeed, type Recorder, objects } from "../control/run-seed.ts";
import { EPOCH_MS, seedGlobals } from "../control/run.ts";
import { pick } from "../control/scenario.ts";
import { NAMESPACE } from "../control/state.ts";
import { drawDuration, inject } from "./faults.ts";
import { leaveUndisturbed } from "./hand-over.ts";
import { violation } from "./ledger.ts";
import { type Context, running } from "./machine/context.ts";
import { currentProcess, virtualizeGlobals } from "./machine/globals.ts";
import type { Machine } from "./machine/machine.ts";
import {
  FAULTS,
  type FaultName,
  HAND_OVERS,
  OPERATIONS,
  type OperationName,
  SECOND_FAULTS,
  faultOf,
  operationOf,
} from "./matrix.ts";
import { type Outcome, perform, release } from "./operations.ts";
import { isServed, settle } from "./oracle.ts";
import { type Project, claimsOf, generateProjects } from "./projects.ts";
import { PATIENT, World } from "./world.ts";

/** Every operation must end in this time, also while a machine is down. */
const OPERATION_MS = 900_000;
/** The multiples of this seed end with a stopped project. It has no common divisor with the lengths of the matrix. */
const STOP_EVERY = 7;
/** The same for a restore after which a machine is lost. */
const RESTORE_EVERY = 11;
/** The same for a restore away from a machine that is lost. */
const STRAND_EVERY = 17;
/** The same for drains and shutdowns. */
const HAND_OVER_EVERY = 5;
const CLEANUP_MS = 6000;
/** The operations that another user runs at the same time, on any project. */
const CONCURRENT = ["backup", "release"] as const;
/** The operations that must succeed if the user repeats them after a fault. A clone may lack the memory. */
const REPEATABLE: readonly OperationName[] = ["release", "backup", "restore", "undo", "move"];
/** The second fault comes from one of these lists. The loss of a machine reveals what an earlier step has left. */
const SECOND: readonly (readonly FaultName[])[] = [["power cut", "network cut"], SECOND_FAULTS, FAULTS];
const NEED_DATABASE: readonly OperationName[] = ["degraded release", "change of standbys"];
/** The objects of a new cluster. */
const DEFAULTS = objects.filter(
  ({ kind, metadata }) => kind !== "Node" && ![metadata.name, metadata.namespace].includes(NAMESPACE),
);

/** The first fault of a round. */
interface Fault {
  readonly name: FaultName;
  readonly victim: Machine;
  readonly ms: number;
}

export const playSeed: PlaySeed = (seed, recorder) => {
  const run = new Run(seed, recorder);
  return recorder.advance(run.context.time, run.play());
};

/** The scenario of one seed. */
class Run {
  readonly context: Context;
  private readonly seed: number;
  private readonly world: World;
  /** The fault that waits for a step of the present operation. */
  private trigger: { steps: number; readonly strike: (actor?: Machine) => void } | undefined;

  constructor(seed: number, recorder: Recorder) {
    const time = new VirtualTime(EPOCH_MS + 6000);
    const prng = createPrng(seed);
    seedGlobals(prng);
    crypto.randomUUID = nodeCrypto.randomUUID;
    virtualizeGlobals(time);
    this.seed = seed;
    this.context = {
      time,
      prng,
      // The first part of a uid identifies it.
      note: (line) =>
        recorder.note(`${(time.monotonic() / 1000).toFixed(3)} ${line.replaceAll(/-0000-4000-8000-\w+/g, "")}`),
      count: (what) => recorder.coverage.add(what),
      step: () => {
        if (this.trigger !== undefined && --this.trigger.steps === 0)
          this.trigger.strike(running.getStore() && currentProcess().machine);
      },
    };
    const hasDatabase = NEED_DATABASE.includes(operationOf(seed)) || this.chance(0.4);
    this.world = new World(this.context, generateProjects(prng, hasDatabase));
  }

  async play(): Promise<void> {
    const { seed, world } = this;
    const { note, prng } = this.context;
    for (const { claims, service } of world.services())
      note(`volumes ${claims.join(", ")}: protection ${service.protection}`);
    await world.start(DEFAULTS);
    await Promise.all(world.projects.map((project) => release(world, project)));
    await Promise.all(world.projects.map(({ name }) => backUpProject(world.client, name, () => {})));
    await settle(world);
    if (this.chance(0.25)) {
      const machine = pick(prng, world.machines);
      await world.awaitMoment(machine);
      world.lose(machine, pick(prng, ["power", "network"]));
      await (this.chance(0.5) ? settle(world) : sleep(prng.int(0, 45_000)));
    }
    await this.playRound(operationOf(seed), faultOf(seed));
    while (this.chance(0.3)) {
      if (this.chance(0.5)) world.bringBack();
      await this.playRound(pick(prng, OPERATIONS), pick(prng, FAULTS));
    }
    if (world.lost !== undefined) {
      world.bringBack();
      await settle(world);
    }
    if (seed % STRAND_EVERY === 0) await this.andReturn(this.complete("the restore elsewhere", this.loseAndRestore()));
    const [kept] = [...world.ledger.stranded, ...world.ledger.remainders];
    if (kept !== undefined) await this.complete("the cleanup", this.cleanUp(kept.machine));
    if (seed % STOP_EVERY === 0) await this.complete("the stop", this.stopAndStart(pick(prng, world.projects)));
    if (seed % RESTORE_EVERY === 0) await this.andReturn(this.complete("the last restore", this.restoreAndLose()));
    if (seed % HAND_OVER_EVERY !== 0) return;
    await this.andReturn(this.complete("the hand-over", leaveUndisturbed(world)));
    await this.andReturn(this.playRound(pick(prng, HAND_OVERS), pick(prng, FAULTS)));
  }

  /** Waits for work that leaves a machine down, and brings that machine back. */
  private async andReturn(work: Promise<unknown>): Promise<void> {
    await work;
    this.world.bringBack();
    await settle(this.world);
  }

  /** Loses the machine of a restored volume with `max_loss` before its next copy, which few random faults do. */
  private async restoreAndLose(): Promise<true> {
    const { world } = this;
    const { claims = [], project } = world.services().find(({ service }) => service.protection === "max_loss") ?? {};
    if (project === undefined || (await perform(world, "restore", project, () => {})) === "failed") return true;
    await pollUntil(() => claims.every((claim) => isServed(world, claim)), PATIENT);
    world.lose(world.homeOf(claims[0]!)!, "power");
    return true;
  }

  /** Loses the machine of a volume without a copy and restores the volume elsewhere, which few random rounds do. */
  private async loseAndRestore(): Promise<true> {
    const { world } = this;
    const { claims = [], project } = world.services().find(({ service }) => service.protection === "none") ?? {};
    if (project === undefined) return true;
    world.lose(world.homeOf(claims[0]!)!, "power");
    await perform(world, "restore", project, () => {});
    return true;
  }

  /** Makes a machine delete all that it may. The rows that no pod uses must outlast that. */
  private async cleanUp(machine: Machine): Promise<true> {
    await inject(this.world, pick(this.context.prng, ["expiry", "full disk"]), machine, CLEANUP_MS);
    return true;
  }

  private async stopAndStart(project: Project): Promise<true> {
    const { client } = this.world;
    const workloads = async () =>
      (await listMembers(client, project.name)).filter(podSpecOf).map((object) => ({ object }));
    this.context.note(`USER: stops ${project.name}`);
    await stopWorkloads(client, await workloads(), { sleep });
    await this.cleanUp(this.world.homeOf(claimsOf(project, project.services[0]!)[0]!)!);
    await startStopped(client, await workloads());
    return true;
  }

  /** Runs an operation, with a fault at one of its steps or else at its end, and waits for the cluster to settle. */
  private async playRound(operation: OperationName, fault: FaultName): Promise<void> {
    const { world } = this;
    const { count, prng } = this.context;
    const due = Promise.withResolvers<Machine | undefined>();
    const ended = Promise.withResolvers<void>();
    const project = this.chance(0.4) ? world.projects[0]! : pick(prng, world.projects);
    // A restored cluster waits two minutes for a node. The manual sends the user of a later one to an import.
    const limitMs = operation === "cluster restore" ? 100_000 : Infinity;
    const begin = (steps: number): void => {
      this.trigger = { steps: prng.int(1, steps), strike: due.resolve };
    };
    const disturb = async (): Promise<void> => {
      const actor = await due.promise;
      // The step ends first.
      await sleep(0);
      if (this.trigger !== undefined) count("faults during an operation");
      const victim =
        actor ??
        pick(
          prng,
          world.machines.filter(({ bootedAt }) => bootedAt !== undefined),
        );
      const ms = drawDuration(prng, limitMs);
      const tasks: Promise<unknown>[] = [inject(world, fault, victim, ms)];
      if (this.chance(0.7)) tasks.push(this.addFault({ name: fault, victim, ms }, project, ended.promise, limitMs));
      if (this.chance(0.2)) tasks.push(perform(world, pick(prng, CONCURRENT), pick(prng, world.projects), () => {}));
      await Promise.all(tasks);
    };
    const operate = async (): Promise<Outcome> => {
      const outcome = await perform(world, operation, project, begin);
      this.trigger = undefined;
      due.resolve(undefined);
      ended.resolve();
      return outcome;
    };
    const title = `the ${operation} of ${project.name}`;
    const [outcome] = await this.complete(title, Promise.all([operate(), disturb()]));
    // A destroyed machine may have had the only backup.
    const isWhole = world.lost === undefined && world.machines.length === world.agents.size;
    if (outcome !== "failed" || !isWhole || !REPEATABLE.includes(operation)) return;
    if ((await this.complete(title, operate())) === "failed")
      throw violation("all that fits runs", `${title} fails again without a fault`);
  }

  /** Injects another fault during the first, or when the operation has `ended`. Both end within `limitMs`. */
  private async addFault(first: Fault, project: Project, ended: Promise<void>, limitMs: number): Promise<void> {
    const { world } = this;
    const { count, prng, time } = this.context;
    const deadline = time.monotonic() + limitMs;
    const others = pick(prng, SECOND).filter((name) => name !== first.name);
    await (this.chance(0.3) ? ended : sleep(prng.int(0, first.ms)));
    const homes = project.services.flatMap((service) => world.homeOf(claimsOf(project, service)[0]!) ?? []);
    const victim = pick(prng, [first.victim, ...homes]);
    await world.awaitMoment(victim);
    if (time.monotonic() >= deadline) return;
    count("second faults");
    await inject(world, pick(prng, others), victim, drawDuration(prng, deadline - time.monotonic()));
  }

  /** Waits for the work of users, and then for the cluster to settle. */
  private async complete<T>(title: string, work: Promise<T>): Promise<T> {
    const result = await within(this.context.time, OPERATION_MS, work);
    if (result === undefined) throw violation("all that fits runs", `${title} does not end`);
    await settle(this.world);
    return result;
  }

  private chance(probability: number): boolean {
    return this.context.prng.next() < probability;
  }
}
