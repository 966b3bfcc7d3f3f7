import { type ErrorCode, errorFrom } from "@trireme/base";
import type { ConnectRequest } from "@trireme/proto/trireme/raft/v1/raft";
import type { Raft } from "@trireme/raft";
import { StoreApp, type StoreConfig } from "@trireme/state-store";
import type { LogKeys, Logger, Registry } from "@trireme/telemetry";
import type { Coverage, Counted } from "./coverage.ts";
import { inspect } from "./inspection.ts";
import type { Oracle } from "./oracle.ts";
import type { Scenario } from "./scenario.ts";
import { clockOf } from "./world/globals.ts";
import { raftMessages } from "./world/call.ts";
import { Host } from "./world/host.ts";
import type { World } from "./world/world.ts";

/**
 * Production settings; the scenario overrides the log sizes so that WAL rotation and snapshots occur within a minute.
 */
const SETTINGS = {
  clusterToken: "sim",
  pkiDir: "/pki",
  electionMs: 1000,
  clientPort: 2379,
  peerPort: 2380,
  metricsPort: 2381,
  quotaBytes: 64 * 1024 * 1024,
  reserveBytes: 0,
  corruptionCheckMs: 5000,
  autoCompactMs: 0,
  autoCompactBytes: 0,
} as const;

const NO_TLS = { ca: Buffer.alloc(0), cert: Buffer.alloc(0), key: Buffer.alloc(0) };

/** Delay before a process that failed to start is restarted. */
const RESTART_MS = 500;

/** Error codes that are tolerated during startup. */
const STARTUP_ERRORS: ReadonlySet<ErrorCode> = new Set(["ServiceUnavailable", "NotFound", "Timeout"]);

/** Maps log messages to coverage events. */
const COUNTED_LINES: ReadonlyMap<string, Counted> = new Map([
  ["truncated a torn record at the end of the WAL", "torn tails"],
  ["snapshot written", "snapshots written"],
  ["snapshot installed", "snapshots installed"],
  ["replacement complete, member votes again", "members replaced"],
]);

/** Messages that only a machine with a damaged disk may log. */
const DAMAGE_MESSAGES: ReadonlySet<string> = new Set(["failed to read snapshot", "store is damaged, stopping"]);

const silent = { inc: () => undefined, dec: () => undefined, set: () => undefined, observe: () => undefined };
const NO_METRICS: Registry = {
  contentType: "",
  counter: () => ({ ...silent, series: () => silent }),
  gauge: () => ({ ...silent, remove: () => undefined }),
  histogram: () => ({ ...silent, series: () => silent }),
  render: () => Promise.resolve(""),
};

/** A store member on a simulated machine. */
export class Machine {
  readonly host: Host;
  /** Undefined while the process is down or starting. */
  app: StoreApp | undefined;
  id = 0n;
  /** Set when the member was removed from the cluster. */
  removed = false;
  /** Set once a fault has damaged the disk. */
  isDamaged = false;
  /** Called with the Raft core of each new process, before it receives a message. */
  onStarted: (raft: Raft) => void = () => undefined;
  private isDestroyed = false;
  private readonly world: World;
  private readonly oracle: Oracle;
  private readonly coverage: Coverage;
  private config: StoreConfig;
  /** Returns the incarnation of the member with this id, undefined while it is down. */
  private readonly incarnationOf: (id: bigint) => number | undefined;
  private readonly onOwnRemoval: () => void;
  private readonly onLog: (line: string) => void;
  /** The machine's 1-based index. */
  readonly number: number;

  constructor(options: {
    readonly world: World;
    readonly oracle: Oracle;
    readonly coverage: Coverage;
    readonly number: number;
    readonly initialCluster: ReadonlyMap<string, string>;
    readonly joins: boolean;
    readonly scenario: Scenario;
    readonly incarnationOf: (id: bigint) => number | undefined;
    readonly onOwnRemoval: () => void;
    readonly onLog: (line: string) => void;
  }) {
    const { world, number, initialCluster, joins, scenario } = options;
    this.world = world;
    this.number = number;
    this.oracle = options.oracle;
    this.coverage = options.coverage;
    this.onOwnRemoval = options.onOwnRemoval;
    this.onLog = options.onLog;
    this.incarnationOf = options.incarnationOf;
    const name = `m${number}`;
    this.host = new Host(name, addressOf(number));
    world.addHost(this.host);
    this.config = {
      ...SETTINGS,
      ...scenario.sizes,
      heartbeatMs: scenario.heartbeatMs,
      name,
      dataDir: `/data/${name}`,
      address: this.host.address,
      hostDir: undefined,
      initialCluster,
      initialClusterState: joins ? "existing" : "new",
    };
  }

  get clientAddress(): string {
    return `${this.host.address}:${SETTINGS.clientPort}`;
  }

  get segmentBytes(): number {
    return this.config.walSegmentBytes;
  }

  get peerUrl(): string {
    return `https://${this.host.address}:${SETTINGS.peerPort}`;
  }

  /** Whether the process is up and not paused. */
  get isRunning(): boolean {
    return this.app !== undefined && this.host.pausedUntil <= this.world.now;
  }

  /** Whether the member is a running voter. A joining member may still be a learner or not yet added. */
  get isVoter(): boolean {
    return this.app !== undefined && !this.app.replica.isLearner;
  }

  get raft(): Raft | undefined {
    return this.app === undefined ? undefined : (Reflect.get(this.app.replica, "raft") as Raft);
  }

  get isLeader(): boolean {
    return this.raft?.status().role === "leader";
  }

  /** Gives later processes the flags of a server that has been a member, which replaces itself if it is damaged. */
  enableReplacement(): void {
    this.config = { ...this.config, hostDir: "/host", initialClusterState: "existing" };
  }

  /** Starts the process unless it is running. */
  start(): void {
    const { world, host } = this;
    if (host.up || this.removed || this.isDestroyed) return;
    world.startProcess(host);
    world.scheduleOn(host, host.incarnation, 0, () => this.run());
  }

  private run(): void {
    const { world, host } = this;
    const { incarnation } = host;
    const app = this.createApp(this.config);
    app.start().then(
      () => {
        if (host.incarnation === incarnation) this.started(app);
      },
      (thrown: unknown) => {
        const error = errorFrom(thrown);
        if (error.code === "Gone") this.markRemoved();
        else if (STARTUP_ERRORS.has(error.code)) this.restart(RESTART_MS);
        else if (this.isInjected(thrown)) this.fatal(thrown);
        else world.fail(Object.assign(new Error(`S7: failed to start: ${error.message}`), { stack: error.stack }));
      },
    );
  }

  private createApp(config: StoreConfig): StoreApp {
    return new StoreApp({
      config,
      tls: { client: NO_TLS, peer: NO_TLS },
      log: this.logger(),
      registry: NO_METRICS,
      clock: clockOf(),
      onFatal: (error) => this.fatal(error),
      onRemoved: () => this.markRemoved(),
      onDamaged: () => this.restart(0),
    });
  }

  /** Runs a program on the files of the stopped member. The machine then loses power. */
  async runOffline<T>(program: (config: StoreConfig, log: Logger) => Promise<T>): Promise<T> {
    const { world, host } = this;
    world.startProcess(host);
    const result = await new Promise<T>((resolve, reject) => {
      world.scheduleOn(host, host.incarnation, 0, () => void program(this.config, this.logger()).then(resolve, reject));
    });
    // Continue outside of the machine's process.
    await new Promise<void>((resolve) => void world.schedule(0, resolve));
    this.crash(true);
    return result;
  }

  /** Starts a member of another cluster on this machine. The oracle does not check it. */
  startAs(changes: Partial<StoreConfig>): void {
    const { world, host } = this;
    world.startProcess(host);
    world.scheduleOn(host, host.incarnation, 0, () => {
      this.createApp({ ...this.config, ...changes })
        .start()
        .catch((error: unknown) => world.fail(error));
    });
  }

  private started(app: StoreApp): void {
    this.app = app;
    const { oracle } = this;
    const raft = this.raft!;
    const { store } = app.replica;
    this.id = raft.status().id;
    oracle.recovered(this.id, raft, store);
    // Wrap the store's methods, since it has no hooks for these checks.
    const apply = store.apply.bind(store);
    store.apply = (index, command) => {
      const outcome = apply(index, command);
      oracle.applied(raft, store, index, command, outcome);
      return outcome;
    };
    inspect({
      host: this.host,
      world: this.world,
      oracle,
      coverage: this.coverage,
      app,
      raft,
      incarnationOf: this.incarnationOf,
      onOwnRemoval: this.onOwnRemoval,
    });
    this.onStarted(raft);
    const replaceWith = store.replaceWith.bind(store);
    store.replaceWith = (other) => {
      replaceWith(other);
      oracle.checkState(store, "installed");
    };
  }

  /** Runs after each step of the process. */
  checkInvariants(): void {
    const { raft } = this;
    if (raft !== undefined) this.oracle.checkLeader(this.id, raft);
  }

  private isInjected(error: unknown): boolean {
    return (error as { code?: unknown }).code === "EIO";
  }

  /** Handles a process that exits because it cannot write its log. */
  private fatal(error: unknown): void {
    if (!this.isInjected(error)) {
      this.world.fail(error);
      return;
    }
    this.coverage.add("failed syncs");
    // Simulate a power loss: the kernel would otherwise serve pages that were never written as if they were durable.
    this.crash(true);
    this.world.schedule(1000, () => this.start());
  }

  private restart(delayMs: number): void {
    this.crash(false);
    this.world.schedule(delayMs, () => this.start());
  }

  private markRemoved(): void {
    this.removed = true;
    this.crash(false);
  }

  /** Stops the machine permanently. */
  destroy(): void {
    this.isDestroyed = true;
    this.crash(true);
  }

  /** Kills the process. */
  crash(powerLoss: boolean): void {
    this.app = undefined;
    if (this.host.up) this.world.stopProcess(this.host, powerLoss);
  }

  private logger(): Logger {
    const { world, host } = this;
    const line =
      (level: string) =>
      (message: string, keys: LogKeys = {}): void => {
        const counted = COUNTED_LINES.get(message);
        if (counted !== undefined) this.coverage.add(counted);
        if (message === "members have different data" || (DAMAGE_MESSAGES.has(message) && !this.isDamaged))
          world.fail(new Error(`${message}: ${describe(keys)}`));
        // A function missing from a simulated module would otherwise look like a network error.
        const unknown = keys["err"] instanceof Error && / is not a (function|constructor)/.test(keys["err"].message);
        if (unknown) world.fail(new Error(`module replacement is incomplete: ${describe(keys)}`));
        this.onLog(`${world.now.toFixed(2)} ${host.name} ${level} ${message} ${describe(keys)}`);
      };
    const logger: Logger = {
      debug: line("debug"),
      info: line("info"),
      warn: line("warn"),
      error: line("error"),
      child: () => logger,
    };
    return logger;
  }
}

export function addressOf(number: number): string {
  return `10.0.0.${number}`;
}

/** Returns the address on which a machine accepts peer connections. */
export function peerAddressOf(number: number): string {
  return `${addressOf(number)}:${SETTINGS.peerPort}`;
}

function describe(keys: LogKeys): string {
  const text = (value: unknown): string => (value instanceof Error ? value.message : String(value));
  return Object.entries(keys)
    .map(([key, value]) => `${key}=${text(value)}`)
    .join(" ");
}

/** Passes every Raft message that leaves a machine to the oracle. */
export function watchMessages(oracle: Oracle): void {
  raftMessages.onSend = (request) => oracle.sent(request as ConnectRequest);
}
