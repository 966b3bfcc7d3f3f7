import type { Prng } from "@trireme/base";
import type { Coverage } from "./coverage.ts";
import type { Damage } from "./damage.ts";
import { MAX_CLOCK_RATE } from "./lease-holders.ts";
import type { Machine } from "./machine.ts";
import type { Members } from "./members.ts";
import type { Fault, Scenario } from "./scenario.ts";
import type { World } from "./world/world.ts";

/** Injects faults at random times. */
export class Faults {
  private readonly world: World;
  private readonly coverage: Coverage;
  private readonly machines: () => readonly Machine[];
  private readonly members: Members;
  private readonly damage: Damage;
  private readonly prng: Prng;
  private readonly scenario: Scenario;
  private healed = false;

  constructor(options: {
    readonly world: World;
    readonly coverage: Coverage;
    readonly machines: () => readonly Machine[];
    readonly members: Members;
    readonly damage: Damage;
    readonly scenario: Scenario;
  }) {
    this.damage = options.damage;
    this.world = options.world;
    this.coverage = options.coverage;
    this.machines = options.machines;
    this.members = options.members;
    this.prng = options.world.random.faults;
    this.scenario = options.scenario;
  }

  start(): void {
    this.world.schedule(1500, () => this.next());
  }

  /** Kills the leader, so that its successor inherits a removal. Slow disks delay the successor's first commit. */
  interruptRemoval(): void {
    const rate = this.scenario.interruptedRemovalRate;
    const leader = this.machines().find(({ isLeader }) => isLeader);
    if (this.healed || rate === 0 || leader === undefined || this.prng.next() >= rate) return;
    for (const { host } of this.machines()) host.disk.syncMs = 20;
    this.world.schedule(0, () => this.crash(leader, false, this.prng.next() * 2000));
  }

  private next(): void {
    if (this.healed) return;
    const { faults, faultIntervalMs } = this.scenario;
    this.inject(faults[this.prng.int(0, faults.length - 1)]!);
    this.world.schedule(100 + this.prng.next() * faultIntervalMs, () => this.next());
  }

  private inject(kind: Fault): void {
    const { prng, world } = this;
    const machine = this.pick();
    if (machine === undefined) return;
    switch (kind) {
      case "kill":
      case "powerLoss":
        this.afterSteps(machine, () =>
          this.crash(machine, kind === "powerLoss", prng.next() < 0.6 ? prng.next() * 500 : prng.next() * 6000),
        );
        return;
      case "crashAll":
        for (const each of this.machines()) this.crash(each, prng.next() < 0.7, prng.next() * 2000);
        return;
      case "pause":
        this.afterSteps(machine, () =>
          this.pause(machine, 50 + (prng.next() < 0.5 ? prng.next() * 1500 : prng.next() * 6000)),
        );
        return;
      case "partition":
        this.partition();
        return;
      case "isolation":
        this.isolate(machine);
        return;
      case "network":
        this.changeConditions();
        return;
      case "disk":
        this.slowDisk(machine);
        return;
      case "failedSync":
        machine.host.disk.failNextSync = true;
        return;
      case "clock":
        this.coverage.add("clock jumps");
        machine.host.setRate(world.now, 1 / MAX_CLOCK_RATE + prng.next() * (MAX_CLOCK_RATE - 1 / MAX_CLOCK_RATE));
        machine.host.wallOffset = (prng.next() - 0.5) * 7_200_000;
        return;
      case "transfer":
        void this.members.moveLeader();
        return;
      case "damage": {
        const damaged = this.damage.inject(machine);
        if (damaged !== undefined) world.schedule(prng.next() * 2000, () => damaged.start());
        return;
      }
      case "snapshot":
        if (machine.isRunning) void this.members.defragment(machine);
    }
  }

  /** Picks a machine, biased towards the leader, since most bugs are triggered by a leader fault. */
  private pick(): Machine | undefined {
    const { prng } = this;
    const leader =
      prng.next() < this.scenario.leaderBias ? this.machines().find(({ isLeader }) => isLeader) : undefined;
    const up = this.machines().filter(({ host }) => host.up);
    return leader ?? up[prng.int(0, up.length - 1)];
  }

  /** Runs `act` once the machine has taken a random number of steps, so that faults also hit it mid-operation. */
  private afterSteps(machine: Machine, act: () => void): void {
    machine.host.pendingFault = { steps: this.prng.int(1, 200), act };
  }

  private crash(machine: Machine, powerLoss: boolean, downMs: number): void {
    if (!machine.host.up) return;
    this.coverage.add("crashes");
    if (powerLoss) this.coverage.add("power losses");
    machine.crash(powerLoss);
    this.world.schedule(downMs, () => {
      this.coverage.add("restarts");
      machine.start();
    });
  }

  private pause(machine: Machine, ms: number): void {
    if (!machine.isRunning) return;
    this.coverage.add("pauses");
    machine.host.pausedUntil = this.world.now + ms;
  }

  private partition(): void {
    const { prng, world } = this;
    const { network } = world;
    const hosts = this.machines().map(({ host }) => host);
    const leader = this.machines().find(({ isLeader }) => isLeader)?.host ?? hosts[prng.int(0, hosts.length - 1)]!;
    network.healAll();
    const kind = prng.int(0, 5);
    // One kind of partition isolates the leader together with the learners, which do not count toward quorum.
    const learners = this.machines().filter(({ app }) => app?.replica.isLearner === true);
    const withLeader = new Set([leader, ...learners.map(({ host }) => host)]);
    const side = new Set(hosts.filter(() => prng.next() < 0.5));
    for (const a of hosts) {
      for (const b of hosts) {
        if (a === b) continue;
        const cut = [
          a === leader || b === leader,
          a === leader,
          b === leader,
          side.has(a) !== side.has(b),
          prng.next() < 0.3,
          withLeader.has(a) !== withLeader.has(b),
        ][kind];
        if (cut === true) network.cut(a, b);
      }
    }
    this.coverage.add("partitions");
    if (kind === 1 || kind === 2) this.coverage.add("one-way partitions");
    world.schedule(prng.next() < 0.5 ? prng.next() * 1500 : prng.next() * 8000, () => network.healAll());
  }

  /** Isolates one member from all others or from the leader alone, then reconnects it (F4, F7). */
  private isolate(machine: Machine): void {
    const { prng, world } = this;
    const { network } = world;
    const others = this.machines().filter((each) => each !== machine);
    const fromAll = prng.next() < 0.5;
    network.healAll();
    for (const other of others) {
      if (!fromAll && !other.isLeader) continue;
      network.cut(machine.host, other.host);
      network.cut(other.host, machine.host);
    }
    this.coverage.add("isolations");
    world.schedule(1000 + prng.next() * 8000, () => network.healAll());
  }

  private changeConditions(): void {
    const { prng } = this;
    const { network } = this.world;
    const maybe = (most: number): number => (prng.next() < 0.5 ? prng.next() * most : 0);
    network.conditions = {
      loss: maybe(0.3),
      duplication: maybe(0.3),
      reordering: maybe(0.3),
      delayMs: prng.next() < 0.5 ? network.baseDelayMs : prng.next() * 30,
    };
  }

  private slowDisk(machine: Machine): void {
    const { prng, world } = this;
    const { disk } = machine.host;
    if (prng.next() < 0.5) {
      this.coverage.add("disk hangs");
      disk.hungUntil = world.now + 200 + prng.next() * 5000;
    } else {
      disk.syncMs = 0.5 * 10 ** (prng.next() * 2.5);
    }
  }

  /** Heals all faults. If `losesMinority` is set, destroys a minority of the members with probability 0.5. */
  heal(losesMinority: boolean): void {
    this.healed = true;
    const { network } = this.world;
    network.healAll();
    network.resetConditions();
    if (losesMinority && this.prng.next() < 0.5) this.destroyMinority();
    for (const machine of this.machines()) {
      const { host } = machine;
      host.disk.syncMs = 0.5;
      host.disk.hungUntil = 0;
      host.disk.failNextSync = false;
      host.pausedUntil = 0;
      host.pendingFault = undefined;
      this.world.schedule(10, () => machine.start());
    }
  }
  // Permanently stops a minority of the members. The remaining quorum must make progress without them.
  private destroyMinority(): void {
    const left = [...this.machines()];
    for (let dead = Math.floor((left.length - 1) / 2); dead > 0; dead--) {
      left.splice(this.prng.int(0, left.length - 1), 1)[0]!.destroy();
    }
  }
}
