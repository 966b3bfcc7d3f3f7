/** The loss of one machine, and its return. */
import { CONFIGMAPS, type ConfigMap, type KubeObject, type Pod, isNodeReady } from "@trireme/api";
import { errorFrom, pollUntil, untilAborted } from "@trireme/base";
import { maxLossOf } from "@trireme/contracts";
import { type LossFacts, gatherLossFacts, lossesOf } from "@trireme/diagnosis";
import { type CheckResult, fail, ok } from "../../shared/doctor/result.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { type Cluster, type VerifiedMachine, readMachines, readyNodes } from "./cluster.ts";
import { CUT_SECONDS } from "./cut.ts";
import { requestService } from "./paths.ts";
import { formatEndpoints, isThisComputer, requestIngress } from "./ports.ts";
import { PROJECT, WEB, readyPod } from "./project.ts";

/** Ends before the cut does. */
const FAILOVER = { intervalMs: 1_000, timeoutMs: (CUT_SECONDS - 30) * 1000 };
const RETURN = { intervalMs: 1_000, timeoutMs: 120_000 };
/** A connection to the machine that is cut off does not fail by itself. */
const ATTEMPT_MS = 20_000;

/** What the loss of a machine would mean. */
export interface Candidate {
  readonly machine: VerifiedMachine;
  /** Why it must not be taken out. */
  readonly obstacle: string | undefined;
  /** The users' projects that would be interrupted, each with the cause. */
  readonly interrupted: readonly string[];
}

/** Returns the machines as they are now, the best one to take out first. */
export async function readCandidates({ client }: Cluster): Promise<Candidate[]> {
  const machines = await readMachines(client);
  const servers = machines
    .filter(({ role }) => role === "server")
    .map(({ isReady, name }) => ({ name, ready: isReady }));
  const list = async (resource: Parameters<typeof client.resource>[0]) =>
    (await client.resource<KubeObject>(resource).list()).items;
  const facts = await gatherLossFacts(list, servers, Date.now());
  if (facts === undefined) throw cliError("forbidden", "only an administrator may take a machine out");
  return candidatesOf(machines, facts, machines.find(isThisComputer));
}

/** Prefers the machine that interrupts the fewest projects, and then the one that proves the most. Pure. */
export function candidatesOf(
  machines: readonly VerifiedMachine[],
  facts: LossFacts,
  thisComputer?: VerifiedMachine,
): Candidate[] {
  const candidates = machines.map((machine) => ({
    machine,
    obstacle: machine === thisComputer ? `this command runs on ${machine.name}` : obstacleOf(machine, machines, facts),
    interrupted: lossesOf(facts, [machine.name])
      .filter(({ cost, namespace }) => cost !== "nothing" && namespace !== PROJECT)
      .map(({ causes, namespace }) => `${namespace}: ${causes.join(", ")}`),
  }));
  return candidates.toSorted(
    (a, b) =>
      Number(a.obstacle !== undefined) - Number(b.obstacle !== undefined) ||
      a.interrupted.length - b.interrupted.length ||
      Number(b.machine.node !== undefined) - Number(a.machine.node !== undefined) ||
      Number(b.machine.isLeader) - Number(a.machine.isLeader),
  );
}

function obstacleOf(machine: VerifiedMachine, all: readonly VerifiedMachine[], facts: LossFacts): string | undefined {
  const { name, role } = machine;
  const down = all.find(({ isReady }) => !isReady);
  if (down !== undefined) return `${down.name} is down already`;
  if (role === "server" && facts.servers.length < 3) return `without ${name}, the servers would have no majority`;
  if (!all.some((other) => other !== machine && other.node !== undefined)) return `${name} is the only node`;
  // The cluster would continue such a volume from its copy, and a check must not cost data.
  const volumes = facts.volumes.filter((volume) => maxLossOf(volume) !== undefined);
  const [loss] = lossesOf({ ...facts, volumes, pods: [] }, [name]);
  return loss && `${name} has a volume of ${loss.namespace} with max_loss, which would lose its last writes`;
}

/** Waits until the API and the project work although the cluster counts the machine as down. */
export async function checkFailover(
  cluster: Cluster,
  { name }: VerifiedMachine,
  pods: readonly Pod[],
  hasIngress: boolean,
): Promise<CheckResult> {
  const check = `without ${name}`;
  const survivors = pods.filter(({ spec }) => spec.nodeName !== name);
  const startMs = performance.now();
  const failure = await settle(cluster, FAILOVER, async (bounded) => {
    await bounded.client
      .resource<ConfigMap>(CONFIGMAPS, PROJECT)
      .create({ metadata: { name: "", generateName: "write-" } });
    const lost = (await readMachines(bounded.client)).find((one) => one.name === name)!;
    if (lost.node ? isNodeReady(lost.node) : lost.isReady) return `the cluster still counts ${name} as ready`;
    return projectFailure(bounded, survivors, hasIngress);
  });
  if (failure !== undefined) {
    const remedy =
      "see `tri events -A`; a virtual IP that does not move needs `--address-hook` of `tri cluster create`";
    return fail(check, `after ${secondsSince(startMs)} s: ${failure}`, remedy);
  }
  return ok(check, `within ${secondsSince(startMs)} s, the API accepted writes and the project responded`);
}

/** Waits until all machines are ready, and the project works on each node. */
export async function checkReturn(
  cluster: Cluster,
  { name }: VerifiedMachine,
  hasIngress: boolean,
): Promise<CheckResult> {
  const check = `return of ${name}`;
  const startMs = performance.now();
  const failure = await settle(cluster, RETURN, async (bounded) => {
    const down = (await readMachines(bounded.client)).find(({ isReady }) => !isReady);
    if (down !== undefined) return `${down.name} is not ready`;
    const pods = await Promise.all(readyNodes(bounded).map((node) => readyPod(bounded, WEB, node)));
    return projectFailure(bounded, pods, hasIngress);
  });
  if (failure !== undefined) return fail(check, failure, `see \`tri status\`, and run \`tri doctor\` on ${name}`);
  return ok(check, `within ${secondsSince(startMs)} s, all machines were ready again`);
}

async function projectFailure(
  cluster: Cluster,
  pods: readonly Pod[],
  hasIngress: boolean,
): Promise<string | undefined> {
  await Promise.all(pods.map((pod) => requestService(cluster, pod)));
  if (!hasIngress) return undefined;
  const { addresses, silent } = await requestIngress(cluster);
  if (addresses.length === 0) return "the Ingress has no address";
  return silent.length === 0 ? undefined : `the project does not respond at ${formatEndpoints(silent)}`;
}

/** Repeats an attempt until it neither throws nor returns a failure. Returns the last failure after the timeout. */
async function settle(
  cluster: Cluster,
  timing: typeof FAILOVER,
  attempt: (bounded: Cluster) => Promise<string | undefined>,
): Promise<string | undefined> {
  let failure: string | undefined;
  const succeeds = async (): Promise<boolean> => {
    const signal = AbortSignal.any([cluster.signal, AbortSignal.timeout(ATTEMPT_MS)]);
    failure = await untilAborted(attempt({ ...cluster, signal }), signal).catch((thrown: unknown) =>
      signal.aborted ? `the API or a pod has not responded in ${ATTEMPT_MS / 1000} s` : errorFrom(thrown).message,
    );
    return failure === undefined;
  };
  await pollUntil(succeeds, { ...timing, signal: cluster.signal });
  return failure;
}

const secondsSince = (startMs: number): number => Math.ceil((performance.now() - startMs) / 1000);
