import { ENDPOINTSLICES, INGRESSES, PODS, type Resource, SERVICES } from "@trireme/api";
import { createPrng, sleepOn } from "@trireme/base";
import { projectUser } from "@trireme/contracts";
import { SimulatedCluster, VirtualTime } from "@trireme/simulator";
import { must } from "../../../guarantees/violation.ts";
import { rejectionOf } from "../../../tidy/parser.ts";
import { Faults } from "../faults.ts";
import { type PlaySeed, type Recorder, objects } from "../run-seed.ts";
import { EPOCH_MS, createLogger, describe, seedGlobals } from "../run.ts";
import { NAMESPACE } from "../state.ts";
import { Commands } from "./commands.ts";
import { type Pair, drawPair } from "./edits.ts";
import { Kubelet, statusCodeOf } from "./kubelet.ts";
import { Ledger } from "./ledger.ts";
import { User, addressesIn } from "./user.ts";
import { responsesAt } from "./visitor.ts";

const VISIT_MS = 250;
/** After a rollback, the pod that it has replaced stays in reserve for some seconds. */
const PATIENCE_MS = 10_000;
/** The visitor also sends a request after each change of these, so that no outage is too short to be seen. */
const ROUTING = [INGRESSES, SERVICES, ENDPOINTSLICES] as readonly Resource[];
/** The simulator's agents then only send heartbeats. */
const NO_STEPS = { startMs: Infinity, runMs: Infinity, stopMs: Infinity };
const OUTCOMES = { released: "pairs released", undone: "pairs undone", stays: "pairs left failed" };

/** Plays the pair of a seed in a simulated cluster without faults. */
export const playPair: PlaySeed = async (seed, recorder) => {
  const time = new VirtualTime(EPOCH_MS);
  const pair = drawPair(seed, { project: NAMESPACE, firstPort: 8000 });
  const { printed, steps } = await recorder.advance(time, play(seed, pair, time, recorder));
  // The parser loads its modules in real time.
  for (const command of printed) {
    const rejection = await rejectionOf(command.split(" "));
    must(rejection === undefined, `violated "a printed fix is accepted": tri ${command}: ${rejection}`);
  }
  recorder.coverage.add(OUTCOMES[steps[1]!.outcome]);
  recorder.coverage.add("fixes printed", printed.size);
};

async function play(seed: number, pair: Pair, time: VirtualTime, recorder: Recorder): Promise<User> {
  const prng = createPrng(seed);
  seedGlobals(prng);
  const note = (line: string): void => recorder.note(`${(time.monotonic() / 1000).toFixed(3)} ${line}`);
  const mayBeInvalid = ({ as }: { readonly as?: string | undefined }): boolean => as === projectUser(NAMESPACE);
  const network = new Faults({ time, prng, count() {}, note, mayBeInvalid });
  const kubelet = new Kubelet();
  const ledger = new Ledger();
  const cluster = await SimulatedCluster.create({
    time,
    prng,
    objects,
    network,
    relayed: [],
    log: createLogger(time, note),
    model(pod, port) {
      const listener = port === undefined ? undefined : kubelet.listenerAt(pod.status?.podIP, port);
      return { ...NO_STEPS, ...(listener && { httpStatus: statusCodeOf(listener) }) };
    },
  });
  kubelet.start({ cluster, time, prng });
  cluster.api.onChange(PODS, (change) => {
    ledger.addPod((change.after ?? change.before)!, change.after === undefined, time.now());
    if (change.before === undefined || change.after === undefined) note(describe(change));
  });
  const visit = (): void => {
    for (const address of addressesIn(pair)) {
      for (const one of responsesAt(cluster.api, kubelet, address))
        ledger.addVisit(address, { ...one, at: time.now() });
    }
  };
  const keepVisiting = (): void => {
    visit();
    time.after(VISIT_MS, keepVisiting);
  };
  keepVisiting();
  for (const resource of ROUTING) {
    cluster.api.onChange(resource, (change) => {
      note(describe(change));
      time.after(0, visit);
    });
  }
  network.start(cluster, 1);

  const commands = new Commands(cluster, time);
  const terminal = {
    project: NAMESPACE,
    ledger,
    patienceMs: PATIENCE_MS,
    now: () => time.now(),
    sleep: (ms: number) => sleepOn(time, ms),
    writeFile(text: string) {
      commands.file = text;
    },
    tri: (args: readonly string[]) => commands.run(args),
    note,
  };
  // The first command comes at any second of a minute.
  await sleepOn(time, prng.int(1000, 60_000));
  const user = new User(terminal, pair);
  await user.play();
  return user;
}
