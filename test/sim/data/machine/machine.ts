import { basename } from "node:path";
import type { Pod } from "@trireme/api";
import { sleepOn } from "@trireme/base";
import { VirtualProcess } from "@trireme/simulator";
import type { ProgramResult } from "@trireme/system";
import { type Context, running } from "./context.ts";
import { Disk, type Inode } from "./disk.ts";

export const CGROUPS = "/sys/fs/cgroup";
/** The uptime at which the first process starts. */
const BOOT_MS = 5000;

/** A process of a machine. It continues only through its timers, so a dead process does nothing more. */
export class Process extends VirtualProcess {
  readonly machine: Machine;

  constructor(machine: Machine, name: string) {
    super(machine.context.time, name);
    this.machine = machine;
  }

  override now(): number {
    return this.machine.now();
  }

  override after(ms: number, callback: () => void): () => void {
    return super.after(ms, () => running.run(this, callback));
  }

  /** Takes a random time. */
  work(minMs: number, maxMs: number): Promise<void> {
    return sleepOn(this, this.machine.context.prng.int(minMs, maxMs));
  }

  /** Starts a task in this process. An error of the task fails the seed. */
  run(task: () => Promise<void>): void {
    this.defer(() => void task().catch(this.machine.context.time.fail));
  }
}

export interface Container {
  readonly pod: Pod;
  readonly process: Process;
  /** By `NAMESPACE/CLAIM`. A mount stays with its folder, also if that is renamed or deleted. */
  readonly mounts: ReadonlyMap<string, Inode>;
  isReady: boolean;
  /** Ends the wait of its program for the next write. */
  wake?: () => void;
}

/** The model of a program that only some machines have. */
export type Tool = (args: readonly string[]) => Promise<Partial<ProgramResult>>;

/** The state of a node that outlives its agent. */
export class Machine {
  readonly context: Context;
  readonly name: string;
  readonly disk = new Disk(() => this.now());
  /** The manifests of the pods that the runtime has a sandbox for, by uid. They outlive a reboot. */
  readonly sandboxes = new Map<string, Pod>();
  /** The last container of each pod, by uid. */
  readonly containers = new Map<string, Container>();
  /** By the name of the program. */
  readonly tools = new Map<string, Tool>();
  /** The uids of the paused pods, and the agent whose end thaws them. */
  frozen: { readonly uids: readonly string[]; readonly by: Process } | undefined;
  /** In virtual time. Undefined while the machine is off. */
  bootedAt: number | undefined;
  /** The number of faults that cut off its network. */
  cuts = 0;
  /** The number of faults that keep it off. */
  powerCuts = 0;
  clockOffsetMs = 0;
  private processes: Process[] = [];

  constructor(context: Context, name: string) {
    this.context = context;
    this.name = name;
  }

  get uptimeMs(): number {
    return this.context.time.monotonic() - this.bootedAt! + BOOT_MS;
  }

  get isReachable(): boolean {
    return this.bootedAt !== undefined && this.cuts === 0;
  }

  now(): number {
    return this.context.time.now() + this.clockOffsetMs;
  }

  note(line: string): void {
    this.context.note(`${this.name}: ${line}`);
  }

  spawn(name: string): Process {
    const process = new Process(this, name);
    this.processes = [...this.processes.filter(({ isAlive }) => isAlive), process];
    return process;
  }

  isRunning(name: string): boolean {
    return this.processes.some((process) => process.isAlive && process.name === name);
  }

  /** Returns the running container of a cgroup, given its directory or the pod's uid. */
  containerIn(group: string): Container | undefined {
    const container = this.containers.get(basename(group));
    return container?.process.isAlive ? container : undefined;
  }

  isFrozen(uid: string): boolean {
    return this.frozen !== undefined && this.frozen.by.isAlive && this.frozen.uids.includes(uid);
  }

  powerOn(): void {
    this.bootedAt = this.context.time.monotonic();
    this.disk.makeFolders(CGROUPS).entries.clear();
  }

  powerOff(): void {
    this.bootedAt = undefined;
    for (const process of this.processes) process.isAlive = false;
    if (this.disk.cutPower(this.context.prng)) this.context.count("unsynced changes lost");
  }
}
