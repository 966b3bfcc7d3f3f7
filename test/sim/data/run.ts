import nodeCrypto from "node:crypto";
import { createPrng, sleep, within } from "@trireme/base";
import { backUpProject } from "@trireme/operations";
import { VirtualTime } from "@trireme/simulator";
import { type PlaySeed, type Recorder, objects } from "../control/run-seed.ts";
import { EPOCH_MS, seedGlobals } from "../control/run.ts";
import { pick } from "../control/scenario.ts";
import { NAMESPACE } from "../control/state.ts";
import { inject } from "./faults.ts";
import { violation } from "./ledger.ts";
import { type Context, running } from "./machine/context.ts";
import { currentProcess, virtualizeGlobals } from "./machine/globals.ts";
import type { Machine } from "./machine/machine.ts";
import { FAULTS, type FaultName, OPERATIONS, type OperationName, faultOf, operationOf } from "./matrix.ts";
import { type Outcome, perform, release } from "./operations.ts";
import { settle } from "./oracle.ts";
import { generateProjects } from "./projects.ts";
import { World } from "./world.ts";

/** Every operation must end in this time, also while a machine is down. */
const OPERATION_MS = 900_000;
/** The operations that another user runs at the same time, on any project. */
const CONCURRENT = ["backup", "release"] as const;
/** The operations that must succeed if the user repeats them after a fault. A clone may lack the memory. */
const REPEATABLE: readonly OperationName[] = ["release", "backup", "restore", "undo", "move"];
const NEED_DATABASE: readonly OperationName[] = ["degraded release", "change of standbys"];
/** The objects of a new cluster. */
const DEFAULTS = objects.filter(
  ({ kind, metadata }) => kind !== "Node" && ![metadata.name, metadata.namespace].includes(NAMESPACE),
);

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
      world.lose(pick(prng, world.machines), pick(prng, ["power", "network"]));
      await (this.chance(0.5) ? settle(world) : sleep(prng.int(0, 45_000)));
    }
    await this.playRound(operationOf(seed), faultOf(seed));
    while (this.chance(0.3)) {
      if (this.chance(0.5)) world.bringBack();
      await this.playRound(pick(prng, OPERATIONS), pick(prng, FAULTS));
    }
    if (world.lost === undefined) return;
    world.bringBack();
    await settle(world);
  }

  /** Runs an operation, with a fault at one of its steps or else at its end, and waits for the cluster to settle. */
  private async playRound(operation: OperationName, fault: FaultName): Promise<void> {
    const { world } = this;
    const { count, prng } = this.context;
    const due = Promise.withResolvers<Machine | undefined>();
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
      const tasks: Promise<unknown>[] = [inject(world, fault, victim, limitMs)];
      if (this.chance(0.2)) tasks.push(perform(world, pick(prng, CONCURRENT), pick(prng, world.projects), () => {}));
      await Promise.all(tasks);
    };
    const operate = async (): Promise<Outcome> => {
      const outcome = await perform(world, operation, project, begin);
      this.trigger = undefined;
      due.resolve(undefined);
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
