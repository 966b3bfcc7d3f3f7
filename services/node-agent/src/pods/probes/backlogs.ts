import { type Pod, controllerOf } from "@trireme/api";
import { type Clock, hasCode } from "@trireme/base";
import { type Backlog, MAX_JOBS } from "@trireme/bus";
import { BACKLOG_COMMAND, hookCommand } from "@trireme/contracts";
import type { Informer } from "@trireme/controller";
import type { Cri } from "@trireme/cri";
import type { PodPauses } from "../../runtime/pod-pauses.ts";
import type { SampledContainer } from "../../runtime/usage/sampler.ts";

/** The least time between two commands of a workload. With a sample every 2 s, a fast command runs every 4 s. */
const PAUSE_MS = 3000;
const TIMEOUT_SECONDS = 10;
/** Longer than a pause and a timeout, so that a result expires only if the runtime hangs or the pod stays frozen. */
const EXPIRY_MS = 20_000;
/** Leaves room for the padding of database clients. */
const MAX_OUTPUT_BYTES = 256;

export interface BacklogsOptions {
  readonly pods: Pick<Informer<Pod>, "get">;
  readonly cri: Pick<Cri, "execSync">;
  readonly pauses: Pick<PodPauses, "probe">;
  readonly clock: Clock;
}

/** A running container that can count the jobs of its workload. */
interface Worker {
  /** The pod's namespace and the UID of its controller. A pod can name the UID of any object. */
  readonly workload: string;
  /** The pod's `<namespace>/<name>`. */
  readonly key: string;
  readonly uid: string;
  readonly containerId: string;
  readonly command: string;
}

interface Result {
  readonly key: string;
  readonly backlog: Backlog;
  /** Monotonic time at which the command ended. */
  readonly atMs: number;
}

/**
 * Runs the backlog commands of workers. The pods of a workload count the same queue, so only one of them runs the
 * command on each node. After a failure, the next pod does.
 */
export class Backlogs {
  private readonly options: BacklogsOptions;
  /** The latest result of each workload. */
  private readonly results = new Map<string, Result>();
  /** The workloads whose command is running. */
  private readonly counting = new Set<string>();

  constructor(options: BacklogsOptions) {
    this.options = options;
  }

  /** Starts the commands that are due. Returns the recent results by the `<namespace>/<name>` of their pods. */
  sample(running: readonly SampledContainer[]): ReadonlyMap<string, Backlog> {
    const now = this.options.clock.monotonic();
    const workers = running.flatMap((one) => this.workerOf(one) ?? []);
    const workloads = Map.groupBy(workers, ({ workload }) => workload);
    for (const [workload, { atMs }] of this.results) {
      if (!workloads.has(workload) || now - atMs > EXPIRY_MS) this.results.delete(workload);
    }
    for (const [workload, own] of workloads) {
      const last = this.results.get(workload);
      const isDue = last === undefined || now - last.atMs >= PAUSE_MS;
      if (isDue && !this.counting.has(workload)) void this.count(nextWorker(own, last));
    }
    return new Map([...this.results.values()].map(({ backlog, key }) => [key, backlog]));
  }

  private workerOf({ container, pod: { name, namespace, uid } }: SampledContainer): Worker | undefined {
    const pod = this.options.pods.get(namespace, name);
    const command = pod?.metadata.annotations?.[BACKLOG_COMMAND];
    if (command === undefined || pod?.metadata.uid !== uid || pod.metadata.deletionTimestamp !== undefined) return;
    // A pod of `tri run` has the annotations of its service, but no controller.
    const owner = controllerOf(pod)?.uid;
    if (owner === undefined || container.name !== pod.spec.containers[0]!.name) return;
    return { workload: `${namespace}/${owner}`, key: `${namespace}/${name}`, uid, containerId: container.id, command };
  }

  private async count({ command, containerId, key, uid, workload }: Worker): Promise<void> {
    const { clock, cri, pauses } = this.options;
    this.counting.add(workload);
    const { backlog } = await pauses.probe(uid, async () => {
      const found = await cri.execSync(containerId, hookCommand(command), TIMEOUT_SECONDS).then(backlogOf, failureOf);
      return { ok: "jobs" in found, backlog: found };
    });
    this.results.set(workload, { key, backlog, atMs: clock.monotonic() });
    this.counting.delete(workload);
  }
}

function nextWorker(workers: readonly Worker[], last: Result | undefined): Worker {
  const sorted = workers.toSorted((a, b) => (a.key < b.key ? -1 : 1));
  const index = sorted.findIndex(({ key }) => key === last?.key);
  const isWorking = index >= 0 && "jobs" in last!.backlog;
  return sorted[isWorking ? index : (index + 1) % sorted.length]!;
}

/** An error never quotes the output: it appears in the autoscaler's status, whose readers may not read logs. */
function backlogOf({ exitCode, stdout }: Awaited<ReturnType<Cri["execSync"]>>): Backlog {
  if (exitCode !== 0) return { error: `exited with code ${exitCode}` };
  const text = stdout.length > MAX_OUTPUT_BYTES ? "" : Buffer.from(stdout).toString().trim();
  return /^\d+$/.test(text) ? { jobs: Math.min(Number(text), MAX_JOBS) } : { error: "did not print one whole number" };
}

function failureOf(thrown: unknown): Backlog {
  return { error: hasCode(thrown, "Timeout") ? `did not end within ${TIMEOUT_SECONDS} s` : "could not be started" };
}
