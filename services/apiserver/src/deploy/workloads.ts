/** Follows the rollout of a workload for Wait, with the verdicts of the command line. */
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
import type { NamedTarget } from "../request/request.ts";
import { type DeployCall, type DeployParts, type Subscription, follow } from "./follow.ts";

export const WORKLOADS: readonly Resource[] = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, JOBS];

/** A node that does not respond delays a verdict by this time. */
const LOG_TIMEOUT_MS = 2000;

/**
 * Reports a workload until it is ready, is unlikely to start, or the timeout has passed. `existing` throws if the
 * workload is missing or has been replaced.
 */
export function followWorkload(
  parts: DeployParts,
  call: DeployCall,
  target: NamedTarget,
  timeoutMs: number,
  existing: (live: KubeObject | undefined) => KubeObject,
): Promise<Outcome> {
  const { clock } = parts;
  const { resource, namespace = "" } = target;
  const startedAt = clock.monotonic();
  let live: KubeObject | undefined;
  const onEvent = (object: KubeObject, isDeleted: boolean): void => {
    // A Job may be deleted as soon as it has finished.
    live = (isDeleted || object.metadata.deletionTimestamp) && !isFinished(object) ? undefined : object;
  };
  const pods = mirror<Pod>(PODS, namespace);
  const replicaSets = mirror<ReplicaSet>(REPLICASETS, namespace);
  const subscriptions = [{ target, onEvent }, pods, ...(resource === DEPLOYMENTS ? [replicaSets] : [])];
  let service: Watched | undefined;
  return follow(parts, call, subscriptions, async (): Promise<Outcome | undefined> => {
    const workload = existing(live);
    // A program acts on the outcome, and a running Job may yet fail.
    const state = serviceState(workload, { pods: pods.list(), replicaSets: replicaSets.list() }, { isAwaited: true });
    // The failures of an earlier generation do not count.
    const earlier = service?.workload.metadata.generation === workload.metadata.generation && service;
    const observed: Watched = { ...earlier, workload, state, isUpdate: false };
    const now = clock.monotonic();
    const log = now >= (observed.memory?.logDueAt ?? Infinity) ? await readLog(parts, call, observed) : undefined;
    const times = { elapsedMs: now - startedAt, timeoutMs, settleMs: 0 };
    const { verdict, services } = evaluate([withLog(observed, log, now)], now, times);
    service = services[0]!;
    call.report({ message: "", workloads: [{ ...serviceStatus(service), namespace }] });
    if (verdict.type === "wait") return undefined;
    if (verdict.type !== "failed") return { type: "Succeeded", message: "the rollout has succeeded", problems: [] };
    const problem = serviceProblem(withLog(service, await readLog(parts, call, service), now), verdict.isLate, false);
    return {
      type: "Failed",
      message: `the rollout has ${verdict.isLate ? "timed out" : "failed"}`,
      problems: [problem],
    };
  });
}

/** A log that the caller cannot read only makes a problem less specific. */
async function readLog(
  { pipeline }: DeployParts,
  { caller: { permissions: _permissions, ...caller } }: DeployCall,
  { workload, state }: Watched,
): Promise<string | undefined> {
  if (state.container?.hasLog !== true) return undefined;
  const signal = AbortSignal.timeout(LOG_TIMEOUT_MS);
  const { pod: name, name: container } = state.container;
  const target = { resource: PODS as Resource, namespace: workload.metadata.namespace, name };
  const log = pipeline.logs(caller, target, new URLSearchParams(`container=${container}&${LOG_QUERY}`), signal);
  return untilAborted(log.then(text), signal).catch(() => undefined);
}

/** Keeps the objects of one kind in a namespace. It shares them with the watch cache. */
function mirror<T extends KubeObject>(resource: Resource, namespace: string): Subscription & { list(): T[] } {
  const byName = new Map<string, T>();
  return {
    target: { resource, namespace },
    onEvent(object, isDeleted) {
      if (isDeleted) byName.delete(object.metadata.name);
      else byName.set(object.metadata.name, object as T);
    },
    list: () => [...byName.values()],
  };
}
