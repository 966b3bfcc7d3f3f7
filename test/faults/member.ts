import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { setPriority } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { DEFAULT_RANGES, type HostFile, childrenOf } from "@trireme/machine";
import { Connection, type Identity } from "./connection.ts";
import type { Host } from "./network.ts";

/** The folder with the bundles that ./tri builds. */
export const BUNDLES = fileURLToPath(new URL("../../.build", import.meta.url));

/** A parsed line from a member's log. */
export interface LogLine {
  readonly level: string;
  readonly msg: string;
  /** Timestamp in milliseconds since the epoch, according to the member's clock. */
  readonly at: number;
  readonly text: string;
  readonly [key: string]: unknown;
}

/** The exit status of a process. */
export interface End {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** Initial cluster configuration, passed to a member as flags. */
export interface InitialCluster {
  readonly state: "new" | "existing";
  readonly others: readonly Host[];
}

/** Overrides that apply to a single start of a member. */
export interface Start {
  /** Bundle directory, for running a different release. */
  readonly bundles?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly flags?: readonly string[];
  /** Overrides the cluster token. */
  readonly token?: string;
}

/** A store member that runs as a real process, with the command line that the supervisor would use. */
export class Member {
  readonly host: Host;
  /** The folder for the machine's files. */
  readonly dir: string;
  initialCluster: InitialCluster;
  connection: Connection;
  private readonly flags: readonly string[];
  private readonly identity: Identity;
  private child: ChildProcess | undefined;
  private end: Promise<End> | undefined;

  constructor(options: {
    readonly host: Host;
    readonly dir: string;
    readonly initialCluster: InitialCluster;
    readonly flags: readonly string[];
    readonly identity: Identity;
  }) {
    this.host = options.host;
    this.dir = options.dir;
    this.initialCluster = options.initialCluster;
    this.flags = options.flags;
    this.identity = options.identity;
    this.connection = new Connection(options.host.address, options.identity);
    mkdirSync(join(this.dir, "log"), { recursive: true });
  }

  get name(): string {
    return this.host.name;
  }

  get dataDir(): string {
    return join(this.dir, "store");
  }

  get peerUrl(): string {
    return `https://${this.host.address}:2380`;
  }

  get isUp(): boolean {
    return this.child !== undefined && this.child.exitCode === null && this.child.signalCode === null;
  }

  get pid(): number {
    if (this.child?.pid === undefined || !this.isUp) throw new Error(`${this.name} is not running`);
    return this.child.pid;
  }

  start(start: Start = {}): void {
    const { address } = this.host;
    const servers = [...this.initialCluster.others, this.host].map(({ name, address: at }) => ({ name, address: at }));
    const file: HostFile = {
      cluster: start.token ?? "faults",
      name: this.name,
      role: "server",
      address,
      servers,
      ...DEFAULT_RANGES,
      phase: "joined",
      store: {
        initialCluster: servers.map(({ name, address: at }) => `${name}=${at}:2380`).join(","),
        initialState: this.initialCluster.state,
      },
    };
    const machine = { name: this.name, role: "server", address, dir: this.dir, cgroup: "" } as const;
    const programs = { node: process.execPath, bundles: start.bundles ?? BUNDLES };
    const store = childrenOf(file, machine, programs).find(({ name }) => name === "store");
    if (store === undefined) throw new Error("supervisor spec has no store process");
    // These members found their cluster at their first start, as those of etcd do.
    const state = `--initial-cluster-state=${this.initialCluster.state}`;
    // The scenarios add and remove members themselves, unless they pass --host-dir.
    const own = store.command
      .filter((word) => !word.startsWith("--host-dir="))
      .map((word) => (word.startsWith("--initial-cluster-state=") ? state : word));
    const command = [...own, ...this.flags, ...(start.flags ?? [])];
    const log = openSync(store.logFile, "a");
    this.child = spawn("nsenter", [`--net=/run/netns/${this.host.netns}`, ...command], {
      cwd: "/",
      stdio: ["ignore", log, log],
      env: { ...process.env, ...store.env, NODE_COMPILE_CACHE: join(BUNDLES, "compile-cache"), ...start.env },
    });
    closeSync(log);
    const { child } = this;
    this.end = new Promise((resolve) => child.once("exit", (code, signal) => resolve({ code, signal })));
    try {
      setPriority(child.pid!, store.nice ?? 0);
    } catch {
      // If raising the priority is not permitted, keep the default, as the supervisor does.
    }
  }

  /** Waits for the process to exit. */
  async ended(): Promise<End> {
    if (this.end === undefined) throw new Error(`${this.name} was never started`);
    return this.end;
  }

  async kill(): Promise<End> {
    if (this.isUp) process.kill(this.pid, "SIGKILL");
    return this.ended();
  }

  /** Stops the process gracefully with SIGTERM. */
  async stop(): Promise<End> {
    if (this.isUp) process.kill(this.pid, "SIGTERM");
    return this.ended();
  }

  pause(): void {
    process.kill(this.pid, "SIGSTOP");
  }

  resume(): void {
    process.kill(this.pid, "SIGCONT");
  }

  /** The process state in /proc: "T" is stopped. */
  get kernelState(): string {
    return /^State:\s+(\S)/m.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"))?.[1] ?? "?";
  }

  /** Resident memory in MiB. */
  get residentMiB(): number {
    return Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"))?.[1] ?? 0) / 1024;
  }

  /** Deletes the member's data. */
  wipe(): void {
    if (!existsSync(this.dataDir)) return;
    // Keep the folder: it may be a mount point.
    for (const name of readdirSync(this.dataDir)) rmSync(join(this.dataDir, name), { recursive: true, force: true });
  }

  /** Opens new connections, since the old ones may be in a long reconnect backoff. */
  reconnect(): void {
    this.connection.close();
    this.connection = new Connection(this.host.address, this.identity);
  }

  private read = 0;
  private readonly lines: LogLine[] = [];

  /** Returns all log messages so far, across restarts. */
  log(): readonly LogLine[] {
    const file = join(this.dir, "log", "store.log");
    if (!existsSync(file)) return this.lines;
    const text = readFileSync(file, "utf8");
    const whole = text.lastIndexOf("\n") + 1;
    for (const line of text.slice(this.read, whole).split("\n")) if (line !== "") this.lines.push(parsed(line));
    this.read = whole;
    return this.lines;
  }

  /** Returns the first log line that starts with `message`, skipping the first `from` lines. */
  logged(message: string, from = 0): LogLine | undefined {
    return this.log()
      .slice(from)
      .find(({ msg }) => msg.startsWith(message));
  }
}

function parsed(text: string): LogLine {
  if (!text.startsWith("{")) return { level: "none", msg: text, at: 0, text };
  const keys = JSON.parse(text) as Record<string, unknown>;
  const { level, msg, time } = keys;
  return { ...keys, level: String(level), msg: String(msg), at: new Date(time as string | number).getTime(), text };
}
