/** Waits for workloads outside a release: those of manifests, and those that a command has started. */
import type { KubeObject, Pod, ReplicaSet } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  type Watched,
  dueLogPath,
  inState,
  isAwaited,
  isRolledOut,
  evaluate,
  serviceProblem,
  serviceState,
  serviceStatus,
  withLog,
} from "@trireme/release";
import { tryGet, tryGetText } from "../../../lab/local/api.ts";
import { type ResolvedManifest, namespaceOf, pathOf } from "../../../kubectl/manifests/resolve.ts";
import { failureOf, locatedProblem } from "../release.ts";
import { type Row, createTree } from "./tree.ts";
import { announceOnInterrupt } from "../../../shared/interrupt.ts";

/** The interval between polls grows with the time waited. */
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 500;

const UNKNOWN = inState({ ready: 0, desired: 0 }, { type: "Unknown" });

export interface WaitOptions {
  readonly timeoutMs: number;
  /** How long all services must stay ready. */
  readonly settleMs: number;
  readonly urlsOf: (workload: KubeObject) => readonly string[];
  /** Describes the state after a failure. */
  readonly outcome: string;
}

interface Tracked extends Watched {
  readonly manifest: ResolvedManifest;
}

/** Shows the workloads among `manifests` until all are ready. Throws once one is unlikely to start, or on timeout. */
export async function waitForServices(
  client: ApiClient,
  manifests: readonly ResolvedManifest[],
  options: WaitOptions,
): Promise<void> {
  using _state = announceOnInterrupt("the services continue to start; see `tri ps`");
  let services: Tracked[] = manifests
    .filter(({ object }) => isRolledOut(object))
    .map((manifest) => ({ manifest, workload: manifest.object, state: UNKNOWN, isUpdate: false }));
  const tree = createTree();
  const rowOf = (one: Tracked): Row => {
    const { kind: _kind, ...status } = serviceStatus(one);
    return {
      namespace: namespaceOf(one.workload),
      ...status,
      phase: one.state.phase,
      urls: options.urlsOf(one.workload),
    };
  };
  for (const start = performance.now(); ;) {
    const groups = Map.groupBy(services, ({ workload }) => namespaceOf(workload));
    const observed = await Promise.all([...groups].map(([namespace, group]) => observe(client, namespace, group)));
    const now = performance.now();
    const { verdict, services: evaluated } = evaluate(observed.flat(), now, { ...options, elapsedMs: now - start });
    services = evaluated;
    tree[verdict.type === "wait" ? "update" : verdict.type === "ready" ? "finish" : "abandon"](services.map(rowOf));
    if (verdict.type === "ready") return;
    if (verdict.type === "failed") {
      const problems = verdict.failed.map((one) =>
        locatedProblem(serviceProblem(one, verdict.isLate, false), [one.manifest]),
      );
      throw failureOf(problems, options.outcome);
    }
    await sleep(Math.min(MAX_POLL_MS, MIN_POLL_MS + (now - start) / 20));
  }
}

async function observe(client: ApiClient, namespace: string, services: readonly Tracked[]): Promise<Tracked[]> {
  // Workloads are read first, so that their pods are at least as recent as their status.
  const workloads = await Promise.all(services.map(({ manifest }) => tryGet<KubeObject>(client, pathOf(manifest))));
  const [pods, replicaSets, autoscalers] = await Promise.all([
    tryGet<{ items: Pod[] }>(client, `/api/v1/namespaces/${namespace}/pods`),
    tryGet<{ items: ReplicaSet[] }>(client, `/apis/apps/v1/namespaces/${namespace}/replicasets`),
    tryGet<{ items: KubeObject[] }>(client, `/apis/autoscaling/v2/namespaces/${namespace}/horizontalpodautoscalers`),
  ]);
  const members = (autoscalers?.items ?? []).map((one) => ({ ...one, kind: "HorizontalPodAutoscaler" }));
  const dependents = { pods: pods?.items ?? [], replicaSets: replicaSets?.items ?? [], members };
  const all = services.map(({ workload }) => workload);
  const observed = services.map(async (earlier, i) => {
    const live = workloads[i];
    // A ready service keeps its state, because a Job may be deleted when it completes.
    if (live === undefined) return earlier.state.phase === "ready" ? earlier : { ...earlier, state: UNKNOWN };
    const service = { ...earlier, state: serviceState(live, dependents, { isAwaited: isAwaited(live, all) }) };
    const now = performance.now();
    const path = dueLogPath(service, now);
    return withLog(service, path && (await tryGetText(client, path)), now);
  });
  return Promise.all(observed);
}
