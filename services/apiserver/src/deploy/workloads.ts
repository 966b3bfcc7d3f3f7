/** Follows the rollouts of workloads outside a release, with the verdicts of the command line. */
import { text } from "node:stream/consumers";
import {
  DAEMONSETS,
  DEPLOYMENTS,
  JOBS,
  type KubeObject,
  PODS,
  type Pod,
  REPLICASETS,
  type ReplicaSet,
  type Resource,
  STATEFULSETS,
} from "@trireme/api";
import { untilAborted } from "@trireme/base";
import { TimeSlice } from "@trireme/overload";
import {
  LOG_QUERY,
  type Outcome,
  type Watched,
  evaluate,
  isFinished,
  serviceProblem,
  serviceState,
  serviceStatus,
  withLog,
} from "@trireme/release";
import { flowOf } from "../request/user.ts";
import { type DeployCall, type DeployParts, type Subscription, follow } from "./follow.ts";

export const WORKLOADS: readonly Resource[] = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, JOBS];

/** A node that does not respond delays a verdict by this time. */
const LOG_TIMEOUT_MS = 2000;
/** Bounds the requests to nodes that one evaluation causes. */
const MAX_LOGS = 10;
const MAX_PROBLEMS = 20;

export interface WorkloadRef {
  /** The kind of one of {@link WORKLOADS}. */
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
}

export interface Rollout<T extends WorkloadRef> {
  readonly workloads: readonly T[];
  /** The part of the timeout that has passed before this call. */
  readonly elapsedMs: number;
  readonly timeoutMs: number;
  /** Returns an outcome, or throws, if `live` is missing or is no longer the workload to follow. */
  check(workload: T, live: KubeObject | undefined): Outcome | undefined;
}

/** Reports the workloads until all are ready, one is unlikely to start, or the timeout has passed. */
export function followWorkloads<T extends WorkloadRef>(
  parts: DeployParts,
  call: DeployCall,
  { workloads, elapsedMs, timeoutMs, check }: Rollout<T>,
): Promise<Outcome> {
  const { clock } = parts;
  const startedAt = clock.monotonic() - elapsedMs;
  const mirror = new Mirror(workloads);
  let services: readonly Watched[] = [];
  return follow(parts, call, mirror.subscriptions, async (): Promise<Outcome | undefined> => {
    const slice = new TimeSlice(clock, flowOf(call.caller.user));
    const observed: Watched[] = [];
    for (const [i, one] of workloads.entries()) {
      const workload = mirror.get(one);
      const ended = check(one, workload);
      if (ended !== undefined || workload === undefined) return ended;
      // A program acts on the outcome, and a running Job may yet fail.
      const state = serviceState(workload, mirror.dependents(one.namespace), { isAwaited: true });
      // The failures of an earlier generation do not count.
      const earlier = services[i]?.workload.metadata.generation === workload.metadata.generation && services[i];
      observed.push({ ...earlier, workload, state, isUpdate: false });
      await slice.pause();
    }
    const now = clock.monotonic();
    const logged = await withLogs(parts, call, observed, ({ logDueAt = Infinity }) => now >= logDueAt);
    const { verdict, services: next } = evaluate(logged, now, { elapsedMs: now - startedAt, timeoutMs, settleMs: 0 });
    services = next;
    const shown = services.map((one) => ({ ...serviceStatus(one), namespace: one.workload.metadata.namespace! }));
    call.report({ message: "", workloads: shown });
    if (verdict.type === "wait") return undefined;
    if (verdict.type !== "failed") return { type: "Succeeded", message: "the rollout has succeeded", problems: [] };
    const failed = await withLogs(parts, call, verdict.failed.slice(0, MAX_PROBLEMS), () => true);
    const problems = failed.map((one) => serviceProblem(one, verdict.isLate, false));
    return { type: "Failed", message: `the rollout has ${verdict.isLate ? "timed out" : "failed"}`, problems };
  });
}

/** Reads the logs that are due. A log that the caller cannot read only makes a problem less specific. */
function withLogs(
  { pipeline, clock }: DeployParts,
  { caller: { permissions: _permissions, ...caller } }: DeployCall,
  services: readonly Watched[],
  isDue: (service: Watched) => boolean,
): Promise<Watched[]> {
  const read = async ({ workload, state }: Watched): Promise<string | undefined> => {
    const signal = AbortSignal.timeout(LOG_TIMEOUT_MS);
    const { pod: name, name: container } = state.container!;
    const target = { resource: PODS as Resource, namespace: workload.metadata.namespace, name };
    const log = pipeline.logs(caller, target, new URLSearchParams(`container=${container}&${LOG_QUERY}`), signal);
    return untilAborted(log.then(text), signal).catch(() => undefined);
  };
  const due = services.filter((one) => one.state.container?.hasLog === true && isDue(one));
  const first = due.slice(0, MAX_LOGS);
  return Promise.all(
    services.map(async (one) => {
      // The others stay due.
      if (due.includes(one) && !first.includes(one)) return one;
      return withLog(one, first.includes(one) ? await read(one) : undefined, clock.monotonic());
    }),
  );
}

/** The workloads, pods and ReplicaSets of some namespaces. It shares the objects of the watch cache. */
class Mirror {
  readonly subscriptions: Subscription[] = [];
  /** By kind and namespace, and then by name. */
  private readonly objects = new Map<string, Map<string, KubeObject>>();

  constructor(workloads: readonly WorkloadRef[]) {
    for (const [namespace, group] of Map.groupBy(workloads, (one) => one.namespace)) {
      const own = WORKLOADS.filter(({ kind }) => group.some((one) => one.kind === kind));
      for (const resource of [...own, PODS, ...(own.includes(DEPLOYMENTS) ? [REPLICASETS] : [])])
        this.subscribe(resource, namespace, new Set(group.map(({ name }) => name)));
    }
  }

  /** A terminating workload counts as missing. */
  get({ kind, namespace, name }: WorkloadRef): KubeObject | undefined {
    const found = this.objects.get(`${kind}/${namespace}`)?.get(name);
    return found?.metadata.deletionTimestamp === undefined || isFinished(found) ? found : undefined;
  }

  dependents(namespace: string) {
    const list = ({ kind }: Resource): KubeObject[] => [...(this.objects.get(`${kind}/${namespace}`)?.values() ?? [])];
    return { pods: list(PODS) as Pod[], replicaSets: list(REPLICASETS) as ReplicaSet[] };
  }

  private subscribe(resource: Resource, namespace: string, followed: ReadonlySet<string>): void {
    const byName = new Map<string, KubeObject>();
    this.objects.set(`${resource.kind}/${namespace}`, byName);
    const onEvent = (object: KubeObject, isDeleted: boolean): void => {
      const { name } = object.metadata;
      // A Job may be deleted as soon as it has finished.
      if (!isDeleted || (followed.has(name) && isFinished(object))) byName.set(name, object);
      else byName.delete(name);
    };
    this.subscriptions.push({ target: { resource, namespace }, onEvent });
  }
}
