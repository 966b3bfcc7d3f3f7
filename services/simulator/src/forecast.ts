import {
  DAEMONSETS,
  DEPLOYMENTS,
  type Event,
  type KubeObject,
  NODES,
  PERSISTENTVOLUMES,
  PODS,
  type Pod,
  STATEFULSETS,
  controllerOf,
  keyOf,
  resourceForKind,
} from "@trireme/api";
import { createPrng, errorFrom, sleepOn } from "@trireme/base";
import type { ResourceClient } from "@trireme/client";
import {
  type DrainEvent,
  FORECAST_RESOURCES,
  type Forecast,
  type ForecastRequest,
  type WhatIf,
  podsToDrain,
} from "@trireme/controller";
import { fencedPodsOf, fencingPeriodOf, homeOf, isPinned, msWhileLeaving } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { SimulatedCluster } from "./cluster.ts";
import { estimateFrom } from "./estimates.ts";
import { RELIABLE_NETWORK } from "./network.ts";
import { PodHistory, nameOf } from "./pod-history.ts";
import { VirtualTime } from "./virtual-time.ts";

/** Time for the elections and the first heartbeats. */
const WARM_UP_MS = 4000;
/**
 * The cluster counts as settled after this long without a change. Exceeds the fixed delays of controllers and drains.
 */
const QUIET_SECONDS = 90;
const MAX_SECONDS = 3600;
/** Assumed duration of an applied Job, for which other pods may wait. Jobs that are only moved keep running. */
const JOB_MS = 10_000;

/** Runs a change on a copy of a cluster until the cluster has settled, and reports the effects. */
export function forecast(request: ForecastRequest): Promise<Forecast> {
  const time = new VirtualTime(request.nowMs);
  return time.run(simulate(time, request));
}

async function simulate(time: VirtualTime, { whatIf, objects, nowMs }: ForecastRequest): Promise<Forecast> {
  const pods = objects.filter(({ kind }) => kind === "Pod") as Pod[];
  const failedCreations = new Map<string, string>();
  const cluster = await SimulatedCluster.create({
    time,
    objects: objects.map(withExternalOwners),
    relayed: [],
    model: estimateFrom(pods, nowMs, whatIf.type === "apply" ? JOB_MS : Infinity),
    network: RELIABLE_NETWORK,
    prng: createPrng(nowMs),
    log: silentLogger,
    onEvent({ reason, message, involvedObject: owner }: Event) {
      const name = `${owner?.kind} ${owner?.namespace}/${owner?.name}`;
      if (reason === "FailedCreate") failedCreations.set(name, `${name}: ${message}`);
    },
  });
  cluster.start("scheduler");
  cluster.start("controllers");
  await sleepOn(time, WARM_UP_MS);
  const lost = whatIf.type === "lose" ? whatIf.nodes : [];
  const history = new PodHistory(cluster.api, time, lost);
  const homes = new Map(cluster.api.objects(PERSISTENTVOLUMES).map((one) => [one.metadata.name, homeOf(one)]));
  const change = new Change(cluster, history);
  change.run(whatIf).catch(time.fail);
  const hasSettled = (): boolean => {
    const quiet = history.seconds - Math.max(history.lastChangeSeconds, change.lastEventSeconds) - QUIET_SECONDS;
    if (quiet <= 0 || cluster.api.objects(PODS).some((pod) => msWhileLeaving(pod, time.now()) > 0)) return false;
    return cluster.agents.isIdle && quiet > longestWaitSeconds(cluster, lost);
  };
  while (!hasSettled() && history.seconds < MAX_SECONDS) await sleepOn(time, 1000);
  return {
    moves: history.moves(),
    volumes: cluster.api.objects(PERSISTENTVOLUMES).flatMap((volume) => {
      const { name: claim = "", namespace = "" } = volume.spec.claimRef ?? {};
      const from = homes.get(volume.metadata.name);
      // The folder of a local cluster is on no node, and only its backups follow its pods.
      return from && isPinned(volume) && from !== homeOf(volume) ? { namespace, claim, from, to: homeOf(volume) } : [];
    }),
    unavailable: history.unavailable(),
    blocked: [...change.blocked.values()].map(({ namespace, pod, reason, seconds }) => ({
      namespace,
      pod,
      reason,
      seconds,
    })),
    failures: [...change.failures, ...(change.isDone ? [] : ["the drain would not complete"])],
    warnings: [
      ...change.warnings,
      ...failedCreations.values(),
      ...podWarnings(pods, cluster.api.objects(PODS), lost),
      ...(hasSettled() ? [] : ["the simulation ended after one hour, before the cluster had settled"]),
    ],
    seconds: Math.round(history.lastChangeSeconds),
  };
}

/** Executes the change and records its user-visible effects. */
class Change {
  readonly blocked = new Map<Pod, Forecast["blocked"][number] & { readonly since: number }>();
  readonly failures: string[] = [];
  readonly warnings: string[] = [];
  lastEventSeconds = 0;
  isDone = false;
  private readonly cluster: SimulatedCluster;
  private readonly history: PodHistory;

  constructor(cluster: SimulatedCluster, history: PodHistory) {
    this.cluster = cluster;
    this.history = history;
  }

  async run(whatIf: WhatIf): Promise<void> {
    if (whatIf.type === "drain") await this.drain(whatIf);
    else if (whatIf.type === "apply") await this.apply(whatIf);
    else for (const node of whatIf.nodes) this.cluster.agents.setLost(node, true);
    this.isDone = true;
  }

  private async drain({ nodes, options }: Extract<WhatIf, { type: "drain" }>): Promise<void> {
    // Report a missing drain flag as a warning, so that users can see its consequences before they add it.
    for (const node of nodes) this.warnings.push(...(await podsToDrain(this.cluster.client, node, options)).refusals);
    const permitted = { ...options, force: true, ignoreDaemonsets: true, deleteEmptydirData: true };
    try {
      await this.cluster.drain(nodes, permitted, (event) => this.record(event));
    } catch (thrown) {
      this.failures.push(errorFrom(thrown).message);
    }
  }

  private record(event: DrainEvent): void {
    const { seconds } = this.history;
    const { name, namespace = "" } = event.pod.metadata;
    const blocked = this.blocked.get(event.pod);
    this.lastEventSeconds = seconds;
    if (event.type === "blocked") {
      this.blocked.set(event.pod, { namespace, pod: name, reason: event.reason, seconds: null, since: seconds });
    } else if (event.type === "evicting" && blocked !== undefined) {
      this.blocked.set(event.pod, { ...blocked, seconds: Math.ceil(seconds - blocked.since) });
    }
  }

  private async apply({ deleted, applied }: Extract<WhatIf, { type: "apply" }>): Promise<void> {
    const skipped = new Set<string>();
    const write = async (object: KubeObject, send: (api: ResourceClient<KubeObject>) => Promise<unknown>) => {
      const { apiVersion = "", kind = "", metadata } = object;
      try {
        if (!isSimulated(apiVersion, kind)) skipped.add(kind);
        else await send(this.cluster.client.resource(resourceForKind(apiVersion, kind)!, metadata.namespace));
      } catch (thrown) {
        this.failures.push(`${nameOf(object)}: ${errorFrom(thrown).message}`);
      }
    };
    for (const object of deleted) {
      await write(object, (api) => api.delete(object.metadata.name, { propagationPolicy: "Background" }));
    }
    const rank = ({ kind }: KubeObject): number => (kind === "Namespace" ? 0 : 1);
    for (const { object: body, fieldManager } of applied.toSorted((a, b) => rank(a.object) - rank(b.object))) {
      await write(body, (api) => api.patch(body.metadata.name, { type: "apply", fieldManager, force: true, body }));
    }
    if (skipped.size > 0) this.warnings.push(`these kinds are not simulated: ${[...skipped].join(", ")}`);
  }
}

function isSimulated(apiVersion: string, kind: string): boolean {
  const resource = resourceForKind(apiVersion, kind);
  return resource !== undefined && FORECAST_RESOURCES.includes(resource);
}

/**
 * Rewrites references to unsimulated owners to an unknown API group, so that the garbage collector keeps the object.
 */
function withExternalOwners(object: KubeObject): KubeObject {
  const ownerReferences = object.metadata.ownerReferences?.map((owner) =>
    isSimulated(owner.apiVersion, owner.kind) ? owner : { ...owner, apiVersion: "external.trireme.dev/v1" },
  );
  return ownerReferences === undefined ? object : { ...object, metadata: { ...object.metadata, ownerReferences } };
}

/** Returns the longest delay that the objects configure: `minReadySeconds`, or the time until a pod is evicted or fenced. */
function longestWaitSeconds({ api }: SimulatedCluster, lost: readonly string[]): number {
  const workloads = [...api.objects(DEPLOYMENTS), ...api.objects(STATEFULSETS), ...api.objects(DAEMONSETS)];
  const stranded = api
    .objects(PODS)
    .filter((pod) => lost.includes(pod.spec.nodeName ?? "") && !pod.metadata.deletionTimestamp);
  const exists = (uid: string): boolean => api.objects(PODS).some(({ metadata }) => metadata.uid === uid);
  const fencing = api
    .objects(NODES)
    .filter((node) => lost.includes(node.metadata.name) && fencedPodsOf(node).some(exists));
  return Math.max(
    0,
    // The node controller adds a margin to the period.
    ...fencing.map((node) => (2 * fencingPeriodOf(node)) / 1000),
    ...workloads.map(({ spec }) => spec.minReadySeconds ?? 0),
    ...stranded.flatMap(({ spec }) => (spec.tolerations ?? []).map((one) => Number(one.tolerationSeconds ?? 0))),
  );
}

/** Explains why pods have no replacement in the forecast. */
function podWarnings(before: readonly Pod[], after: readonly Pod[], lost: readonly string[]): string[] {
  const remaining = new Map(after.map((pod) => [pod.metadata.uid, pod]));
  return before.flatMap((pod) => {
    const owner = controllerOf(pod);
    if (owner === undefined || owner.kind === "DaemonSet" || pod.status?.phase !== "Running") return [];
    const now = remaining.get(pod.metadata.uid);
    const isDeleted = now === undefined || now.metadata.deletionTimestamp !== undefined;
    if (isDeleted && !isSimulated(owner.apiVersion, owner.kind)) {
      return [`pod ${keyOf(pod)} may be replaced by the controller of its ${owner.kind}, which is not simulated`];
    }
    if (now === undefined || !lost.includes(pod.spec.nodeName ?? "")) return [];
    if (!isDeleted)
      return [`pod ${keyOf(pod)} is not evicted: it tolerates the loss, or too many nodes are unreachable`];
    return owner.kind === "StatefulSet"
      ? [`pod ${keyOf(pod)} is replaced only when its node returns or is confirmed to be off`]
      : [];
  });
}
