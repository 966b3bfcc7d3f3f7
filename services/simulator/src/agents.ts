import {
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type Pod,
  type PodStatus,
  findCondition,
  formatTime,
  isConditionTrue,
  isPodReady,
  isPodTerminal,
} from "@trireme/api";
import type { MemoryApi } from "@trireme/apiserver";
import { hasCode, ignoring, sleepOn } from "@trireme/base";
import { type Bus, heartbeatCodec, heartbeatSubject } from "@trireme/bus";
import type { ApiClient } from "@trireme/client";
import { SERVES_GATE, actingNode, activeReplacementOf, phaseReportOf, recordPatch } from "@trireme/contracts";
import type { VirtualTime } from "./virtual-time.ts";

/**
 * Returns the durations of a pod's life in milliseconds. Infinity means that the next stage is never reached. `port` is
 * set for a probe.
 */
export type PodModel = (
  pod: Pod,
  port?: number,
) => {
  /** Time from binding until the pod is ready. */
  readonly startMs: number;
  /** Time from readiness until the pod succeeds. */
  readonly runMs: number;
  /** Time from deletion until its containers have stopped. */
  readonly stopMs: number;
  /** If set, the containers wait with this reason instead of starting. */
  readonly waiting?: string | undefined;
  /** The response to the probes of a release. */
  readonly httpStatus?: number;
};

export interface AgentsOptions {
  readonly api: MemoryApi;
  readonly client: ApiClient;
  readonly bus: Bus;
  readonly time: VirtualTime;
  readonly model: PodModel;
}

type Step = "startMs" | "runMs" | "stopMs";

const HEARTBEAT_MS = 1000;
/** The assumed duration of each phase of a move in which a node works. */
const PHASE_MS = 1000;
const READINESS = ["ContainersReady", "Ready"];

/** A model of the agents of all nodes: they send heartbeats, start, complete and stop pods, and hand over volumes. */
export class Agents {
  private readonly options: AgentsOptions;
  private readonly lost = new Set<string>();
  private readonly pods = new Map<string, Pod>();
  /** The step that each pod is waiting for, by uid. */
  private readonly steps = new Map<string, { readonly step: Step; readonly cancel: () => void }>();
  private addresses = 0;

  constructor(options: AgentsOptions) {
    this.options = options;
  }

  start(): void {
    const { api, time } = this.options;
    for (const node of api.objects(NODES)) if (readinessOf(node) === "Unknown") this.lost.add(node.metadata.name);
    for (const pod of api.objects(PODS)) this.plan(pod.metadata.uid!, pod);
    api.onChange(PODS, ({ before, after }) => this.plan((after ?? before)!.metadata.uid!, after));
    for (const volume of api.objects(PERSISTENTVOLUMES)) this.handOver(volume).catch(time.fail);
    api.onChange(PERSISTENTVOLUMES, ({ after }) => void (after && this.handOver(after).catch(time.fail)));
    this.sendHeartbeats().catch(time.fail);
  }

  /** Whether no pod is about to start, complete or stop. */
  get isIdle(): boolean {
    return this.steps.size === 0;
  }

  isLost(node: string): boolean {
    return this.lost.has(node);
  }

  /** Disconnects or reconnects a node. */
  setLost(node: string, isLost: boolean): void {
    if (isLost) this.lost.add(node);
    else this.lost.delete(node);
    for (const [uid, pod] of this.pods) this.plan(uid, pod);
  }

  private async sendHeartbeats(): Promise<never> {
    const { api, bus, client, time } = this.options;
    for (let sequence = 0; ; sequence++) {
      for (const object of api.objects(NODES)) {
        const node = object.metadata.name;
        if (this.lost.has(node)) continue;
        bus.publish(heartbeatSubject(node), heartbeatCodec.encode({ v: 1, node, sequence, startedAtMs: 0 }));
        if (readinessOf(object) !== "Unknown") continue;
        const conditions = [{ type: "Ready", status: "True", lastHeartbeatTime: formatTime(time.now()) }];
        await client
          .resource(NODES)
          .patch(node, { type: "merge", subresource: "status", body: { status: { conditions } } });
      }
      await sleepOn(time, HEARTBEAT_MS);
    }
  }

  /** Reports the present phase of a hand-over or a failover as complete. */
  private async handOver(volume: PersistentVolume): Promise<void> {
    const { client, time } = this.options;
    const { name, resourceVersion } = volume.metadata;
    const { id, isFromCopies, phase, volumes } = activeReplacementOf(volume) ?? {};
    if (!isFromCopies || volumes?.[0] !== name || !actingNode(volume) || phaseReportOf(volume)) return;
    await sleepOn(time, PHASE_MS);
    const patch = recordPatch({ resourceVersion }, { report: { id, phase } });
    await ignoring(["Conflict", "NotFound"], client.resource(PERSISTENTVOLUMES).patch(name, patch));
  }

  private plan(uid: string, pod: Pod | undefined): void {
    const { model, time } = this.options;
    if (pod === undefined) this.pods.delete(uid);
    else this.pods.set(uid, pod);
    const step = pod && this.nextStep(pod);
    if (step === this.steps.get(uid)?.step) return;
    this.steps.get(uid)?.cancel();
    this.steps.delete(uid);
    if (pod === undefined || step === undefined) return;
    const ms = model(pod)[step];
    if (ms === Infinity) return;
    this.steps.set(uid, { step, cancel: time.after(ms, () => void this.execute(uid, step).catch(time.fail)) });
  }

  private nextStep(pod: Pod): Step | undefined {
    if (!pod.spec.nodeName || this.lost.has(pod.spec.nodeName)) return undefined;
    const { deletionTimestamp, deletionGracePeriodSeconds } = pod.metadata;
    if (isPodTerminal(pod)) return deletionGracePeriodSeconds ? "stopMs" : undefined;
    if (deletionTimestamp !== undefined) return "stopMs";
    if (pod.status?.containerStatuses?.[0]?.state?.waiting && this.options.model(pod).waiting) return undefined;
    if (isGated(pod) && isConditionTrue(pod.status, "ContainersReady")) return undefined;
    return isPodReady(pod) ? "runMs" : "startMs";
  }

  /** Executes a step. After a conflict, retries on the latest version of the pod if the step is still due. */
  private async execute(uid: string, step: Step): Promise<void> {
    for (let pod = this.pods.get(uid); pod !== undefined && this.nextStep(pod) === step; pod = this.pods.get(uid)) {
      const { name, namespace, finalizers = [] } = pod.metadata;
      const pods = this.options.client.resource<Pod>(PODS, namespace);
      try {
        if (step === "stopMs" && (finalizers.length === 0 || isPodTerminal(pod))) {
          await pods.delete(name, { gracePeriodSeconds: 0, preconditions: { uid } });
        } else await pods.updateStatus({ ...pod, status: this.statusAfter(pod, step) });
      } catch (thrown) {
        if (!hasCode(thrown, "Conflict") && !hasCode(thrown, "NotFound")) throw thrown;
      }
    }
  }

  private statusAfter(pod: Pod, step: Step): PodStatus {
    const { spec, status = {} } = pod;
    const now = formatTime(this.options.time.now());
    const reason = step === "startMs" ? this.options.model(pod).waiting : undefined;
    const ready = step === "startMs" && reason === undefined;
    const isMet = (type: string): boolean => ready && !(type === "Ready" && isGated(pod));
    const podIP = status.podIP ?? `10.244.${(++this.addresses >> 8) & 0xff}.${this.addresses & 0xff}`;
    const terminated = { exitCode: step === "runMs" ? 0 : 143, finishedAt: now };
    const state = ready ? { running: { startedAt: now } } : reason ? { waiting: { reason } } : { terminated };
    return {
      ...status,
      phase: ({ startMs: ready ? "Running" : "Pending", runMs: "Succeeded", stopMs: "Failed" } as const)[step],
      podIP,
      conditions: [
        ...(status.conditions ?? []).filter(({ type }) => !READINESS.includes(type)),
        ...READINESS.map((type) => ({ type, status: isMet(type) ? "True" : "False", lastTransitionTime: now })),
      ],
      containerStatuses: spec.containers.map(({ name, image = "" }) => ({
        name,
        image,
        imageID: "",
        restartCount: 0,
        ready,
        started: ready,
        state,
      })),
    };
  }
}

/** Other readiness gates count as open, since their controllers are not simulated. */
function isGated({ spec: { readinessGates = [] }, status }: Pod): boolean {
  return (
    readinessGates.some(({ conditionType }) => conditionType === SERVES_GATE) && !isConditionTrue(status, SERVES_GATE)
  );
}

function readinessOf({ status }: Node): string | undefined {
  return findCondition(status, "Ready")?.status;
}
