import crypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { type KubeObject, LEASES, RESOURCES, type Resource } from "@trireme/api";
import { type Prng, createPrng, sleepOn } from "@trireme/base";
import { type ObjectChange, SimulatedCluster, VirtualTime } from "@trireme/simulator";
import type { LogKeys, Logger } from "@trireme/telemetry";
import { Faults } from "./faults.ts";
import { INVARIANTS, isDeletion } from "./invariants.ts";
import { type Counted, NO_FAULTS, type Profile } from "./profiles.ts";
import { type Round, createFixtures } from "./scenario.ts";
import { OBSERVED, type State, appOf, normalize, objectsOf, unmetSpecs } from "./state.ts";

export interface RunOptions {
  readonly seed: number;
  readonly objects: readonly KubeObject[];
  readonly profile: Profile;
  readonly count: (what: Counted) => void;
  readonly note: (line: string) => void;
}

export const EPOCH_MS = Date.parse("2026-01-01T00:00:00Z");
/** Faults end this long after the start of a round, unless it has converged earlier. */
const FAULTS_MS = 20_000;
/** A round must converge in this time. It is shorter than the periodic resync, which would hide a missed event. */
const ROUND_MS = 180_000;
/** A state counts as final after this long without a change or a fault. */
const QUIET_MS = 1500;
/** Maximum age of a state that may justify a destructive action: the controllers' bound plus latency. */
const FRESH_MS = 2500;

/** One execution of a scenario. */
export class Run {
  readonly time = new VirtualTime(EPOCH_MS);
  private readonly options: RunOptions;
  private readonly prng: Prng;
  private readonly faults: Faults;
  private state!: State;
  /** The earlier states of this round, and when each was replaced. */
  private history: { readonly until: number; readonly state: State }[] = [];
  private isOrderly = false;

  constructor(options: RunOptions) {
    this.options = options;
    this.prng = createPrng(options.seed);
    this.faults = new Faults({
      time: this.time,
      prng: this.prng,
      count: options.count,
      note: (line) => this.note(line),
    });
    seedGlobals(this.prng);
  }

  /** Creates the fixtures and returns all objects. Runs start from this copy, which is cheaper than recreating them. */
  async initialObjects(): Promise<KubeObject[]> {
    const { api, client } = await this.start();
    await createFixtures(client);
    await sleepOn(this.time, 5000);
    return RESOURCES.flatMap((resource) => (resource === LEASES ? [] : api.objects(resource)));
  }

  /** Runs the rounds and returns the normalized state after each. Throws if a state differs from `expected`. */
  async play(rounds: readonly Round[], expected?: readonly string[][]): Promise<string[][]> {
    const cluster = await this.start();
    const results: string[][] = [];
    for (const [i, round] of rounds.entries()) {
      await this.playRound(cluster, round, () =>
        expected === undefined ? unmetSpecs(this.state) : difference(expected[i]!, normalize(this.state)),
      );
      results.push(normalize(this.state));
    }
    return results;
  }

  private async start(): Promise<SimulatedCluster> {
    const { time, prng, faults } = this;
    const cluster = await SimulatedCluster.create({
      time,
      prng,
      objects: this.options.objects,
      // Without event faults, use API watches only, like a cluster without NATS.
      relayed: this.options.profile.event > 0 ? Object.values(OBSERVED) : [],
      network: faults,
      log: createLogger(time, (line) => this.note(line)),
      model: (pod) => ({
        startMs: prng.int(50, 700),
        runMs: appOf(pod) === "batch" ? prng.int(50, 700) : Infinity,
        stopMs: prng.int(10, 400),
      }),
    });
    for (const [field, resource] of Object.entries<Resource>(OBSERVED)) {
      const read = (): State => ({ ...this.state, [field]: objectsOf(cluster, resource) });
      this.state = read();
      cluster.api.onChange(resource, (change) => {
        this.history.push({ until: time.monotonic(), state: this.state });
        this.state = read();
        faults.onChange(resource, change);
        this.check(cluster, change);
      });
    }
    faults.start(cluster, this.options.profile.pause > 0 ? 2 : 1);
    await sleepOn(time, QUIET_MS);
    return cluster;
  }

  private async playRound(cluster: SimulatedCluster, round: Round, problems: () => string[]): Promise<void> {
    const { time, faults } = this;
    const sleep = (ms: number): Promise<void> => sleepOn(time, ms);
    const { count } = this.options;
    const user = { cluster, client: cluster.client, state: () => this.state, sleep, count, fail: time.fail };
    const title = round.map(({ name }) => name).join(" and ");
    const start = time.monotonic();
    this.note(`round: ${title}`);
    this.history = [];
    this.isOrderly = round.length === 1 && round[0]!.isOrderly === true;
    faults.profile = this.options.profile;
    let isDone = false;
    Promise.all(round.map((action) => action.run(user))).then(() => (isDone = true), time.fail);
    while (time.monotonic() - start < ROUND_MS) {
      await sleep(500);
      if (time.monotonic() - start > FAULTS_MS) faults.profile = NO_FAULTS;
      const quietMs = time.monotonic() - Math.max(faults.healedAt, this.history.at(-1)?.until ?? start);
      if (isDone && quietMs >= QUIET_MS && problems().length === 0) return;
    }
    throw new Error(
      `no convergence after "${title}": ${isDone ? problems().join("; ") : "the action did not complete"}`,
    );
  }

  private check({ api }: SimulatedCluster, change: ObjectChange): void {
    const { time, history, state, isOrderly } = this;
    const { writer } = this.faults;
    const actor = writer?.actor;
    const what = `${actor ?? "a user or agent"} ${describe(change)}`;
    this.note(what);
    if (isDeletion(change) && actor === "scheduler") this.options.count("pods preempted");
    if (isDeletion(change) && actor === "node-controller") this.options.count("pods of lost nodes deleted");
    const lease = api.objects(LEASES).find(({ metadata }) => metadata.name === `trireme-${writer?.component}`);
    if (writer?.process !== lease?.spec.holderIdentity)
      time.fail(new Error(`violated "only the leader writes": ${what}`));
    const round = history.map((one) => one.state);
    const recent = round.slice(history.findIndex(({ until }) => until >= time.monotonic() - FRESH_MS));
    const commit = { ...change, actor, state, round, recent, isOrderly };
    for (const [name, holds] of Object.entries(INVARIANTS)) {
      if (!holds(commit)) time.fail(new Error(`violated "${name}": ${what}`));
    }
  }

  private note(line: string): void {
    this.options.note(`${(this.time.monotonic() / 1000).toFixed(3)} ${line}`);
  }
}

/** Returns a logger that fails the run on errors. */
export function createLogger(time: VirtualTime, print: (line: string) => void, context: LogKeys = {}): Logger {
  const format = (message: string, keys?: LogKeys): string =>
    `${message}: ${Object.values({ ...context, ...keys }).join(" ")}`;
  const note = (message: string, keys?: LogKeys): void => print(format(message, keys));
  return {
    debug() {},
    info: note,
    warn: note,
    error: (message, keys) => time.fail(new Error(format(message, keys))),
    child: (keys) => createLogger(time, print, { ...context, ...keys }),
  };
}

/** Derives the uids and names that the apiserver generates, and all jitter, from the seed. */
export function seedGlobals(prng: Prng): void {
  const randomBytes = (length: number): Buffer => Buffer.from(Array.from({ length }, () => prng.int(0, 255)));
  const hex = (): string => prng.int(0x1000_0000, 0xffff_ffff).toString(16);
  Object.assign(crypto, { randomBytes, randomUUID: () => `${hex()}-0000-4000-8000-0000${hex()}` });
  syncBuiltinESMExports();
  Math.random = () => prng.next();
}

export function describe(change: ObjectChange): string {
  const { before, after } = change;
  const { kind, metadata, spec, status } = (after ?? before) as KubeObject & Record<string, Record<string, unknown>>;
  const verb =
    before === undefined ? "creates" : isDeletion(change) ? "deletes" : after === undefined ? "removes" : "updates";
  const facts = [spec?.["nodeName"], status?.["phase"], spec?.["replicas"], status?.["availableReplicas"]];
  return [verb, kind, metadata.name, ...facts.filter((fact) => fact !== undefined)].join(" ");
}

function difference(expected: readonly string[], actual: readonly string[]): string[] {
  const unexpected = [...actual];
  const missing = expected.filter((line) => {
    const at = unexpected.indexOf(line);
    if (at >= 0) unexpected.splice(at, 1);
    return at < 0;
  });
  return [...missing.map((line) => `missing ${line}`), ...unexpected.map((line) => `unexpected ${line}`)];
}
