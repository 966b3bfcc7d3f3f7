import { KVClient } from "@trireme/proto/etcdserverpb/rpc";
import { putRequest } from "../guarantees/requests.ts";
import { ApiWriters } from "./api-writers.ts";
import { call, clientOf, sleep, withTimeout } from "./calls.ts";
import { Clients } from "./clients.ts";
import { Coverage } from "./coverage.ts";
import { Damage } from "./damage.ts";
import { Faults } from "./faults.ts";
import { LeaseHolders } from "./lease-holders.ts";
import { Machine, peerAddressOf, watchMessages } from "./machine.ts";
import { Members } from "./members.ts";
import { Oracle } from "./oracle.ts";
import { checkRecovery } from "./recovery.ts";
import { drawScenario } from "./scenario.ts";
import { must } from "../guarantees/violation.ts";
import { Watcher } from "./watchers.ts";
import { SimNetwork } from "./world/network.ts";
import { World, setWorld } from "./world/world.ts";

/** Faults stop after this time; the rest of the run is for recovery. */
const FAULTS_MS = 45_000;
const RUN_MS = 60_000;

/** L1: every remaining member must accept writes within this time after the last fault. */
const RECOVERY_MS = 8000;

/** Time after the run for the recovery from a lost majority. */
const LOST_MAJORITY_MS = 10_000;
/** How long followers may take to apply an entry that is committed at the end of the run. */
const IN_FLIGHT_MS = 200;

const WATCHERS = 3;

export interface Result {
  readonly seed: number;
  readonly violation: Error | undefined;
  readonly coverage: Coverage;
  /** Hash of the event trace. Deterministic for a given seed and code version. */
  readonly traceHash: number;
  readonly steps: number;
  readonly undecided: number;
}

/** Runs one seed for 60 virtual seconds. `onLog` receives the members' log lines. */
export function simulate(seed: number, onLog: (line: string) => void = () => undefined): Result {
  const world = new World(seed);
  setWorld(world);
  const scenario = drawScenario(seed, world.random.scenario);
  const { initialSize, changesMembers } = scenario;
  world.network = createNetwork(world, scenario.delayMs);
  const coverage = new Coverage();
  const oracle = new Oracle(coverage);
  const numbers = Array.from({ length: initialSize }, (_, at) => at + 1);
  const initialCluster = new Map(numbers.map((number) => [`m${number}`, peerAddressOf(number)]));
  const incarnationOf = (id: bigint): number | undefined =>
    machines.find((machine) => machine.id === id && machine.host.up)?.host.incarnation;
  const onOwnRemoval = (): void => faults.interruptRemoval();
  const common = { world, oracle, coverage, onLog, scenario, incarnationOf, onOwnRemoval };
  const machines: Machine[] = [];
  machines.push(...numbers.map((number) => new Machine({ ...common, number, initialCluster, joins: false })));
  const all = {
    world,
    oracle,
    coverage,
    machines: (): readonly Machine[] => machines.filter(({ removed }) => !removed),
  };
  watchMessages(oracle);
  world.afterStep = (host) => machines.find((machine) => machine.host === host)?.checkInvariants();
  const join = (number: number): Machine => {
    // Join through the current members, since all initial members may have been removed.
    const numbers = [...all.machines().map((machine) => machine.number), number];
    const known = new Map(numbers.map((one) => [`m${one}`, peerAddressOf(one)]));
    const machine = new Machine({ ...common, number, initialCluster: known, joins: true });
    machines.push(machine);
    return machine;
  };
  const members = new Members({ ...all, join, scenario });
  const clients = new Clients({ ...all, scenario });
  const watchers = Array.from({ length: WATCHERS }, (_, number) => new Watcher({ ...all, number }));
  const holders = new LeaseHolders(all);
  const writers = new ApiWriters(all);
  const faults = new Faults({ ...all, members, scenario, damage: new Damage(all) });
  const guard = (task: Promise<void>): void => void task.catch((error: unknown) => world.fail(error));

  world.schedule(0, () => {
    for (const machine of machines) machine.start();
    for (let i = 0; i < scenario.clients; i++) guard(clients.run());
    for (let i = 0; i < scenario.leaseHolders; i++) guard(holders.run());
    for (let i = 0; i < scenario.apiservers; i++) guard(writers.run());
    for (const watcher of watchers) guard(watcher.run());
    // Run two loops, so that membership changes overlap.
    for (let i = 0; changesMembers && i < 2; i++) guard(members.run());
    faults.start();
  });
  world.schedule(FAULTS_MS, () => {
    members.stopped = true;
    holders.stopped = true;
    writers.stopped = true;
    // Only destroy a minority if membership is fixed. Otherwise the number that is safe to destroy is unknown.
    faults.heal(!changesMembers && scenario.profile !== "damage");
  });
  let expectedRevision = 1;
  world.schedule(FAULTS_MS + RECOVERY_MS, () => {
    // Watchers must catch up to the current revision by the end of the run.
    for (const watcher of watchers) watcher.catchUp = true;
    expectedRevision = oracle.model.revision;
    guard(checkServes(all.machines()));
  });
  world.runUntil(RUN_MS - 2000);
  clients.stopped = true;
  runToEnd(world, machines, oracle);
  if (world.violation === undefined) {
    world.runAs(undefined, () => {
      checkEnd(machines, oracle, clients, { watchers, expectedRevision });
      holders.checkEnded(oracle);
      clients.check();
      writers.check();
    });
  }
  if (world.violation === undefined) runRecovery(world, () => checkRecovery(all.machines(), oracle));
  countMessages(coverage, world.network);
  const { violation, traceHash, steps } = world;
  return { seed, violation, coverage, traceHash, steps, undecided: clients.undecided };
}

/** Runs to the end, and briefly beyond if an entry that the store has written by itself is still in flight. */
function runToEnd(world: World, machines: readonly Machine[], oracle: Oracle): void {
  const isBehind = ({ app, isVoter }: Machine): boolean =>
    isVoter && app!.replica.store.appliedIndex < oracle.lastIndex;
  world.runUntil(RUN_MS);
  if (machines.some(isBehind)) world.runUntil(RUN_MS + IN_FLIGHT_MS);
}

function createNetwork(world: World, baseDelayMs: number): SimNetwork {
  return new SimNetwork({ prng: world.random.net, baseDelayMs, schedule: (ms, act) => world.schedule(ms, act) });
}

/** Runs the check of a recovery after all else. It must finish in time. */
function runRecovery(world: World, check: () => Promise<void>): void {
  let isRecovered = false;
  world.schedule(0, () => {
    check().then(
      () => (isRecovered = true),
      (error: unknown) => world.fail(error),
    );
  });
  world.runUntil(RUN_MS + LOST_MAJORITY_MS);
  if (world.violation === undefined && !isRecovered) world.fail(new Error("R1: the recovery did not finish"));
}

function countMessages(coverage: Coverage, { counts }: SimNetwork): void {
  coverage.add("messages lost", counts.lost);
  coverage.add("messages duplicated", counts.duplicated);
  coverage.add("messages reordered", counts.reordered);
  coverage.add("connections broken", counts.broken);
}

/** L1: every voter accepts a write. */
async function checkServes(machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) {
    if (!machine.isVoter) continue;
    for (let attempt = 0; ; attempt++) {
      const kv = clientOf(KVClient, machine);
      const answer = await call((done) => kv.put(putRequest("live", machine.host.name), ...withTimeout(1000), done));
      if (answer.error === undefined) break;
      must(attempt < 2, `L1: ${machine.host.name} accepts no writes after recovery: ${answer.error.details}`);
      await sleep(100);
    }
  }
}

/** L1, S7: all remaining members have every acknowledged write. */
function checkEnd(
  machines: readonly Machine[],
  oracle: Oracle,
  clients: Clients,
  options: { readonly watchers: readonly Watcher[]; readonly expectedRevision: number },
): void {
  for (const { isDamaged, isVoter, host } of machines)
    must(isVoter || !isDamaged, `L1: ${host.name} does not vote again`);
  const running = machines.filter((machine) => machine.isVoter);
  // Removals of unknown outcome may have left a single voter.
  const voters = running.find(({ isLeader }) => isLeader)?.raft?.status().conf.voters.length ?? 0;
  must(voters > 0, "L1: no leader");
  must(running.length >= Math.min(2, voters), `L1: only ${running.length} of ${voters} voters are running`);
  for (const { host, app } of running) {
    const { appliedIndex } = app!.replica.store;
    must(appliedIndex === oracle.lastIndex, `L1: ${host.name} has applied ${appliedIndex} of ${oracle.lastIndex}`);
    oracle.checkState(app!.replica.store, "at the end");
  }
  const { acknowledged } = clients;
  must(oracle.model.revision >= acknowledged, `S7: revision ${acknowledged} was acknowledged, but is lost`);
  for (const { revision } of options.watchers) {
    must(
      revision >= options.expectedRevision,
      `L1: a watcher is at revision ${revision}, expected ${options.expectedRevision}`,
    );
  }
}
