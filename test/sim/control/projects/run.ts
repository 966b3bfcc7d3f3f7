import { PROJECTS, type Project, type Resource } from "@trireme/api";
import { createPrng, sleepOn } from "@trireme/base";
import { projectUser } from "@trireme/contracts";
import { type Network, SimulatedCluster, VirtualTime } from "@trireme/simulator";
import { Faults } from "../faults.ts";
import { NO_FAULTS, type Profile } from "../profiles.ts";
import { type PlaySeed, type Recorder, objects } from "../run-seed.ts";
import { EPOCH_MS, createLogger, describe, seedGlobals } from "../run.ts";
import { NAMESPACE, OBSERVED, imageOf } from "../state.ts";
import { flawOf } from "./files.ts";
import { Oracle } from "./oracle.ts";
import { PROFILES, profileOf } from "./profiles.ts";
import { Users } from "./users.ts";

/** Faults end this long after the start of a round. */
const FAULTS_MS = 30_000;
/** Shorter than the default timeout of a release and than the periodic resync, which would hide a missed event. */
const ROUND_MS = 200_000;
/** The time for pods to follow the end of a release and of the faults. */
const SETTLE_MS = 15_000;

const { pods, deployments, replicaSets, statefulSets, jobs, claims } = OBSERVED;
const WATCHED = [PROJECTS, pods, deployments, replicaSets, statefulSets, jobs, claims] as readonly Resource[];

export const playSeed: PlaySeed = (seed, recorder) => {
  const time = new VirtualTime(EPOCH_MS);
  return recorder.advance(time, play(seed, time, recorder));
};

async function play(seed: number, time: VirtualTime, recorder: Recorder): Promise<void> {
  const prng = createPrng(seed);
  seedGlobals(prng);
  const profile: Profile = PROFILES[profileOf(seed)];
  const count = (what: string): void => recorder.coverage.add(what);
  const note = (line: string): void => recorder.note(`${(time.monotonic() / 1000).toFixed(3)} ${line}`);
  const faults = new Faults({ time, prng, count, note, mayBeInvalid: ({ as }) => as === projectUser(NAMESPACE) });
  const network: Network = {
    messageDelays: (to, subject) => faults.messageDelays(to, subject),
    watchDelay: (to, subject) => faults.watchDelay(to, subject),
    async request(from, request, execute) {
      const response = await faults.request(from, request, execute);
      const { as, resource, verb } = request;
      const isTarget =
        resource === PROJECTS ? verb !== "list" : as === projectUser(NAMESPACE) && verb !== "list" && verb !== "get";
      if (isTarget && faults.profile !== NO_FAULTS && faults.interrupt(from, profile))
        count(`leaders lost at ${oracle.step}`);
      return response;
    },
  };
  const cluster: SimulatedCluster = await SimulatedCluster.create({
    time,
    prng,
    objects,
    network,
    relayed: profile.event > 0 ? WATCHED : [],
    log: createLogger(time, note),
    model(pod) {
      const flaw = flawOf(imageOf(pod));
      return {
        startMs: flaw === "hangs" ? Infinity : prng.int(50, 400),
        runMs: pod.spec.restartPolicy === "Never" ? prng.int(200, 3000) : Infinity,
        stopMs: prng.int(10, 400),
        waiting: flaw === "missing" ? "ErrImagePull" : undefined,
        httpStatus: oracle.answers(pod) ? 200 : 500,
      };
    },
  });
  const oracle = new Oracle(cluster, count);
  for (const resource of WATCHED) {
    cluster.api.onChange(resource, (change) => {
      const actor = faults.writer?.actor;
      faults.onChange(resource, change);
      try {
        oracle.onChange(change, actor);
      } catch (thrown) {
        time.fail(thrown);
      }
      const details = resource === PROJECTS ? ` at ${oracle.step} ${summary(oracle.project!)}` : "";
      note(`${actor ?? "a user or agent"} ${describe(change)}${details}`);
    });
  }
  const users = new Users({ cluster, time, prng, oracle, count, note });
  faults.start(cluster, profile.pause > 0 ? 2 : 1);

  for (const [round, run] of users.rounds().entries()) {
    note(`round ${round}`);
    const start = time.monotonic();
    faults.profile = { ...profile, crash: 0, pause: 0 };
    let isDone = false;
    run().then(() => (isDone = true), time.fail);
    const hasEnded = (): boolean => isDone && oracle.hasEnded;
    while (!hasEnded()) {
      await sleepOn(time, 250);
      if (time.monotonic() - start > FAULTS_MS) faults.profile = NO_FAULTS;
      if (time.monotonic() - start > ROUND_MS)
        throw new Error(`violated "every release ends": it is at ${oracle.step}`);
    }
    faults.profile = NO_FAULTS;
    const deadline = Math.max(time.monotonic(), faults.healedAt) + SETTLE_MS;
    // A paused leader resumes before the result is evaluated.
    await sleepOn(time, Math.max(0, faults.healedAt - time.monotonic()) + 500);
    while (oracle.differences().length > 0) {
      if (time.monotonic() > deadline)
        throw new Error(`violated "the last accepted spec wins": ${oracle.differences().join("; ")}`);
      await sleepOn(time, 500);
    }
  }
}

function summary({ metadata, status: { revisions = [], problems = [] } = {} }: Project): string {
  const history = revisions.map(({ revision, outcome = "open" }) => `${revision} ${outcome}`);
  return `of generation ${metadata.generation}: ${[...history, ...problems.map(({ message }) => message)].join(", ")}`;
}
