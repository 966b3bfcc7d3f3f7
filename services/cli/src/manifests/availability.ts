import type { Deployment, KubeObject, Pod, StatefulSet } from "@trireme/api";
import { TriremeError, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { tryGet } from "../local/api.ts";
import type { Progress } from "../progress.ts";
import { type Applied, displayNameOf, namespaceOf, pathOf } from "./apply.ts";

/** Starting three pods takes about two seconds, longer if images must be pulled. */
const AVAILABLE_TIMEOUT_MS = 150_000;
const POLL_MS = 50;

/** Returns why a Deployment is not available; undefined if it is. */
export function missingOf(deployment: Deployment): string | undefined {
  const wanted = deployment.spec?.replicas ?? 1;
  const { observedGeneration = 0, updatedReplicas = 0, availableReplicas = 0, replicas = 0 } = deployment.status ?? {};
  if (observedGeneration < (deployment.metadata?.generation ?? 0)) return "not observed by its controller yet";
  if (updatedReplicas < wanted) return `${updatedReplicas} of ${wanted} updated`;
  if (replicas > updatedReplicas) return `${replicas - updatedReplicas} old replicas pending termination`;
  if (availableReplicas < wanted) return `${availableReplicas} of ${wanted} available`;
  return undefined;
}

/** Returns why a StatefulSet is not available; undefined if it is. */
export function missingOfSet(set: StatefulSet): string | undefined {
  const wanted = set.spec?.replicas ?? 1;
  const { observedGeneration = 0, updatedReplicas = 0, availableReplicas = 0 } = set.status ?? {};
  if (observedGeneration < (set.metadata?.generation ?? 0)) return "not observed by its controller yet";
  const onDelete = set.spec?.updateStrategy?.type === "OnDelete";
  if (!onDelete && updatedReplicas < wanted) return `${updatedReplicas} of ${wanted} updated`;
  if (availableReplicas < wanted) return `${availableReplicas} of ${wanted} available`;
  return undefined;
}

type Workload = Deployment | StatefulSet;

/** The check for each kind that `up` waits for. */
const MISSING: Readonly<Record<string, (object: Workload) => string | undefined>> = {
  Deployment: (object) => missingOf(object as Deployment),
  StatefulSet: (object) => missingOfSet(object as StatefulSet),
};

/** Waits until all applied Deployments and StatefulSets are available. Throws Timeout with the reasons. */
export async function waitAvailable(client: ApiClient, applied: readonly Applied[], progress: Progress): Promise<void> {
  await Promise.all(
    applied.flatMap((it) => {
      const missing = MISSING[it.manifest.resource.kind];
      if (missing === undefined) return [];
      return [progress.step(`${displayNameOf(it.manifest)} available`, () => waitForWorkload(client, it, missing))];
    }),
  );
}

async function waitForWorkload(
  client: ApiClient,
  applied: Applied,
  missingIn: (object: Workload) => string | undefined,
): Promise<void> {
  const deadline = performance.now() + AVAILABLE_TIMEOUT_MS;
  for (;;) {
    const workload = await tryGet<Workload>(client, pathOf(applied.manifest));
    const missing = workload === undefined ? "the API is not responding" : missingIn(workload);
    if (missing === undefined) return;
    if (performance.now() > deadline) {
      const reasons = workload === undefined ? [] : await podProblems(client, workload);
      const lines = [`${displayNameOf(applied.manifest)} is not available: ${missing}`, ...reasons];
      throw new TriremeError("Timeout", lines.join("\n"));
    }
    await sleep(POLL_MS);
  }
}

async function podProblems(client: ApiClient, workload: Workload): Promise<string[]> {
  const labels = Object.entries(workload.spec?.selector?.matchLabels ?? {}).map(([key, value]) => `${key}=${value}`);
  const namespace = namespaceOf(workload as KubeObject);
  const path = `/api/v1/namespaces/${namespace}/pods?labelSelector=${encodeURIComponent(labels.join(","))}`;
  const pods = await tryGet<{ items: Pod[] }>(client, path);
  return (pods?.items ?? []).flatMap(problemsOfPod);
}

/** Returns why a pod is not Ready: the states of its containers, or else its conditions. */
export function problemsOfPod(pod: Pod): string[] {
  const name = `  pod ${pod.metadata?.name ?? ""}`;
  const waiting = (pod.status?.containerStatuses ?? []).flatMap((it) => {
    const state = it.state?.waiting ?? it.state?.terminated;
    return state?.reason === undefined ? [] : [`${name}: ${it.name}: ${state.reason}: ${state.message ?? ""}`];
  });
  if (waiting.length > 0) return waiting;
  return (pod.status?.conditions ?? [])
    .filter((it) => it.status !== "True" && it.message !== undefined && it.message !== "")
    .map((it) => `${name}: ${it.type}: ${it.message}`);
}
