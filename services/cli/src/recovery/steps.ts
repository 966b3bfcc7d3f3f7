/** The steps that the recoveries of a node and of a cluster share. Each can be repeated. */
import * as api from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { VOLUME_HAS_DATA, claimKeyOf } from "@trireme/extensions";
import { DEFAULT_TIMEOUT_MS } from "@trireme/release";
import type { Access } from "../access/access.ts";
import type { Problem } from "../errors/problem.ts";
import { publishedUrls } from "../manifests/urls.ts";
import { printLine } from "../objects/output.ts";
import type { Progress } from "../progress.ts";
import { printUrls } from "../project/plan-output.ts";
import { waitForServices } from "../project/progress/wait.ts";
import { restoreClaims } from "../volumes/replace.ts";
import { type RecoveryFacts, type VolumeSet, homeOf } from "./plan.ts";
import { waitUntil } from "./wait.ts";

/** PV annotation: the lost node. A repeated command finds its services by it. */
export const LOST_WITH = "trireme.dev/lost-with";

const WORKLOADS = [api.DEPLOYMENTS, api.STATEFULSETS, api.DAEMONSETS];

export async function listAll<T extends api.KubeObject>(client: ApiClient, of: api.Resource<T>): Promise<readonly T[]> {
  return (await client.resource<T>(of).list()).items;
}

async function listTargets(client: ApiClient, resources: readonly object[]) {
  const lists = (resources as api.Resource[]).map(async (resource) =>
    (await listAll(client, resource)).map((one) => ({
      resource,
      object: { ...one, kind: resource.kind },
      place: `namespace ${one.metadata.namespace}`,
    })),
  );
  return (await Promise.all(lists)).flat();
}

export async function readFacts(client: ApiClient): Promise<RecoveryFacts> {
  const [nodes, pods, claims, volumes, classes, workloads] = await Promise.all([
    listAll(client, api.NODES),
    listAll(client, api.PODS),
    listAll(client, api.PERSISTENTVOLUMECLAIMS),
    listAll(client, api.PERSISTENTVOLUMES),
    listAll(client, api.STORAGECLASSES),
    listTargets(client, [...WORKLOADS, api.JOBS]),
  ]);
  const templates = workloads.map(({ object }) => {
    const { metadata, spec } = object as api.Deployment;
    return { metadata: { ...metadata, labels: spec.template.metadata?.labels ?? {} }, spec: spec.template.spec };
  });
  return { nodes, pods, claims, volumes, classes, templates };
}

/** Keeps a new machine with the name of the lost one from starting services on empty folders. */
export async function markLost(client: ApiClient, volumes: readonly api.PersistentVolume[]): Promise<void> {
  for (const volume of volumes) {
    const body = { metadata: { annotations: { [VOLUME_HAS_DATA]: "true", [LOST_WITH]: homeOf(volume) } } };
    await client.resource(api.PERSISTENTVOLUMES).patch(volume.metadata.name, { type: "merge", body });
  }
}

/** Restores all sets, even if some fail. Returns the failures. */
export async function restoreSets(
  client: ApiClient,
  sets: readonly VolumeSet[],
  progress: Progress,
): Promise<Problem[]> {
  const restore = async ({ volumes, node }: VolumeSet): Promise<Problem[]> => {
    const place = volumes.map(claimKeyOf).join(", ");
    const namespace = volumes[0]!.spec.claimRef!.namespace!;
    const claims = volumes.map(({ spec }) => spec.claimRef!.name!);
    try {
      await progress.step(`restore ${place} on ${node}`, () =>
        restoreClaims(client, namespace, claims, { node }, printLine),
      );
      return [];
    } catch (thrown) {
      const alone = `tri volume restore ${claims.length > 1 ? "CLAIM" : claims[0]} -n ${namespace} --node ${node}`;
      const fix = `remove the cause, and run this command again. To restore one volume or another --snapshot: \`${alone}\``;
      return [{ id: "backup-failed", place, message: errorFrom(thrown).message, fix }];
    }
  };
  return (await Promise.all(sets.map(restore))).flat();
}

export function unsavedProblem(volume: api.PersistentVolume): Problem {
  const { claimRef, hostPath, local } = volume.spec;
  return {
    id: "not-found",
    place: claimKeyOf(volume),
    message: `the volume has no backup; its only copy is ${(local ?? hostPath)?.path} on ${homeOf(volume)}`,
    fix:
      `join ${homeOf(volume)} again with that folder. To start without the data, run\n` +
      `\`tri delete pvc ${claimRef?.name} -n ${claimRef?.namespace}\`, and apply the project again`,
  };
}

/** Waits until the services of `namespaces`, or of all, are ready and their URLs respond. */
export async function awaitWorkloads(access: Access, progress: Progress, namespaces?: Set<unknown>): Promise<void> {
  const { client } = access;
  const list = async (resources: readonly object[]) =>
    (await listTargets(client, resources)).filter(({ object }) => namespaces?.has(object.metadata.namespace) ?? true);
  await waitUntil("the status of workloads no longer counts the lost pods", async () => {
    const ready = (await listAll(client, api.PODS)).filter(api.isPodReady).map(({ metadata }) => metadata);
    return (await list(WORKLOADS)).every(({ object }) => {
      const { metadata, spec } = object as api.Deployment;
      const own = ready.filter(
        ({ namespace, labels }) => namespace === metadata.namespace && api.labelSelectorMatches(spec.selector, labels),
      );
      return (api.countsOf(object.kind, object).available ?? 0) <= own.length;
    });
  });
  const live = await list([...WORKLOADS, api.SERVICES, api.INGRESSES]);
  const urls = await publishedUrls(access, live, progress);
  const outcome = "the data is restored; `tri why -A` shows what the services lack";
  await waitForServices(client, live, { timeoutMs: DEFAULT_TIMEOUT_MS, settleMs: 0, urlsOf: urls.of, outcome });
  printUrls(await urls.confirmed(), live, urls.of);
}
