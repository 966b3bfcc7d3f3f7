import {
  DEPLOYMENTS,
  type KubeObject,
  PODS,
  type Pod,
  REPLICASETS,
  REPLICATIONCONTROLLERS,
  STATEFULSETS,
  controllerOf,
  findCondition,
  isPodReady,
  isPodTerminal,
} from "@trireme/api";
import type { MemoryApi } from "@trireme/apiserver";
import type { Clock } from "@trireme/base";
import type { Forecast } from "@trireme/controller";

interface Workload {
  readonly namespace: string;
  readonly workload: string;
  /** The uids of the pods that are ready. */
  readonly ready: Set<string>;
  readonly timeline: { readonly seconds: number; readonly ready: number }[];
  /** Pods that were running at the start and have been deleted, in that order. */
  readonly ended: Pod[];
  /** Pods that were created or scheduled since the start, by uid. */
  readonly started: Map<string, { readonly pod: Pod; readonly readyAfterSeconds: number | undefined }>;
}

/** Records all pod changes during a simulation, grouped by workload. */
export class PodHistory {
  lastChangeSeconds = 0;
  private readonly api: MemoryApi;
  private readonly clock: Clock;
  private readonly startMs: number;
  private readonly lostNodes: readonly string[];
  private readonly workloads = new Map<string, Workload>();
  /** The controller of each ReplicaSet, by the uid of the ReplicaSet. */
  private readonly owners = new Map<string | undefined, ReturnType<typeof controllerOf>>();
  /** The uids of the pods that have been on a node since the start. */
  private readonly running = new Set<string>();

  /** The pods of `lostNodes` count as unready at once, although the control plane detects it later. */
  constructor(api: MemoryApi, clock: Clock, lostNodes: readonly string[]) {
    this.api = api;
    this.clock = clock;
    this.startMs = clock.monotonic();
    this.lostNodes = lostNodes;
    for (const set of api.objects(REPLICASETS)) this.owners.set(set.metadata.uid, controllerOf(set));
    api.onChange(REPLICASETS, ({ after }) => after && this.owners.set(after.metadata.uid, controllerOf(after)));
    const pods = api
      .objects(PODS)
      .filter((pod) => pod.spec.nodeName && !pod.metadata.deletionTimestamp && !isPodTerminal(pod));
    for (const pod of pods) {
      this.running.add(pod.metadata.uid!);
      if (isPodReady(pod)) this.workloadOf(pod).ready.add(pod.metadata.uid!);
    }
    for (const { timeline, ready } of this.workloads.values()) timeline[0] = { seconds: 0, ready: ready.size };
    for (const pod of pods) this.record(pod, false, false);
    api.onChange(PODS, ({ before, after }) => {
      const pod = (after ?? before)!;
      const isNew = before === undefined || before.spec.nodeName !== pod.spec.nodeName;
      this.record(pod, isNew, after === undefined || pod.metadata.deletionTimestamp !== undefined);
    });
  }

  get seconds(): number {
    return (this.clock.monotonic() - this.startMs) / 1000;
  }

  /** Pairs each terminated pod with its replacement: by name, as for StatefulSets, and otherwise in order. */
  moves(): Forecast["moves"] {
    return this.sorted().flatMap(({ namespace, workload, ended, started }) => {
      const rest = new Map(Array.from(started.values(), (one) => [one.pod.metadata.name, one]));
      const take = (name = "") => {
        const found = rest.get(name);
        rest.delete(name);
        if (found === undefined) return {};
        const { pod, readyAfterSeconds } = found;
        return pod.spec.nodeName ? { to: pod.spec.nodeName, readyAfterSeconds } : { pending: whyPending(pod) };
      };
      const replaced = ended.map(({ metadata: { name }, spec }) => {
        const next = workload.startsWith("statefulset/") ? name : rest.keys().next().value;
        return { namespace, workload, pod: name, from: spec.nodeName, ...take(next) };
      });
      return [...replaced, ...Array.from(rest.keys(), (name) => ({ namespace, workload, ...take(name) }))];
    });
  }

  unavailable(): Forecast["unavailable"] {
    const { api } = this;
    const scaled = [
      api.objects(DEPLOYMENTS),
      api.objects(REPLICASETS),
      api.objects(STATEFULSETS),
      api.objects(REPLICATIONCONTROLLERS),
    ];
    const desired = new Map(
      scaled.flat().map((one) => [`${one.metadata.namespace}/${nameOf(one)}`, one.spec.replicas]),
    );
    return this.sorted().flatMap(({ namespace, workload, timeline }) => {
      // Pods that are removed by a scale-down do not count as unavailable.
      const ready = Math.min(timeline[0]!.ready, desired.get(`${namespace}/${workload}`) ?? Infinity);
      const lowestReady = timeline.reduce((lowest, point) => Math.min(lowest, point.ready), ready);
      if (lowestReady === ready || workload.startsWith("job/")) return [];
      const degradedSeconds = secondsBelow(timeline, ready);
      const downSeconds = secondsBelow(timeline, 1);
      return [{ namespace, workload, ready, lowestReady, degradedSeconds, downSeconds }];
    });
  }

  private record(pod: Pod, isNew: boolean, isDeleted: boolean): void {
    const { seconds } = this;
    const uid = pod.metadata.uid!;
    const { ready, timeline, ended, started } = this.workloadOf(pod);
    this.lastChangeSeconds = seconds;
    if (!isDeleted && isPodReady(pod) && !this.lostNodes.includes(pod.spec.nodeName ?? "")) ready.add(uid);
    else ready.delete(uid);
    if (ready.size !== timeline.at(-1)!.ready) timeline.push({ seconds, ready: ready.size });
    if (isDeleted) {
      if (this.running.delete(uid)) ended.push(pod);
      if (pod.status?.phase !== "Succeeded") started.delete(uid);
    } else if (isNew || started.has(uid)) {
      const readyAfterSeconds =
        started.get(uid)?.readyAfterSeconds ?? (ready.has(uid) ? Math.round(seconds) : undefined);
      started.set(uid, { pod, readyAfterSeconds });
    }
  }

  private workloadOf(pod: Pod): Workload {
    const { namespace = "" } = pod.metadata;
    const owner = this.owners.get(controllerOf(pod)?.uid) ?? controllerOf(pod);
    const workload = nameOf(owner === undefined ? pod : { kind: owner.kind, metadata: owner });
    const key = `${namespace}/${workload}`;
    if (!this.workloads.has(key)) {
      const timeline = [{ seconds: 0, ready: 0 }];
      this.workloads.set(key, { namespace, workload, ready: new Set(), timeline, ended: [], started: new Map() });
    }
    return this.workloads.get(key)!;
  }

  private sorted(): Workload[] {
    return [...this.workloads.keys()].sort().map((key) => this.workloads.get(key)!);
  }
}

/** Formats an object as `kind/name`. */
export function nameOf({ kind = "", metadata }: KubeObject): string {
  return `${kind.toLowerCase()}/${metadata.name}`;
}

/** Returns the time with fewer than `count` ready pods, or null if that state does not end. */
function secondsBelow(timeline: Workload["timeline"], count: number): number | null {
  if (timeline.at(-1)!.ready < count) return null;
  const spans = timeline.map(({ seconds, ready }, i) => (ready < count ? timeline[i + 1]!.seconds - seconds : 0));
  return Math.round(spans.reduce((sum, span) => sum + span));
}

function whyPending({ spec, status }: Pod): string {
  const message = findCondition(status, "PodScheduled")?.message;
  return message ?? `waiting for ${spec.schedulingGates?.[0]?.name ?? spec.schedulerName}`;
}
