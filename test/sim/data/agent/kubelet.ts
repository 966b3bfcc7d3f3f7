import { join } from "node:path";
import {
  PODS,
  type Pod,
  type PodStatus,
  formatTime,
  isConditionTrue,
  isPodReady,
  isPodTerminal,
  keyOf,
} from "@trireme/api";
import { backoffDelay, errorFrom, ignoring, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { isOnLostNode } from "@trireme/contracts";
import type { Informer } from "@trireme/controller";
import { type LivePod, hasPredecessor } from "../../../../services/node-agent/src/model/predecessor.ts";
import type { EnvironmentSources } from "../../../../services/node-agent/src/model/spec/environment.ts";
import type { NodeData } from "../../../../services/node-agent/src/node-data.ts";
import type { PreparedVolume } from "../../../../services/node-agent/src/storage/volumes/plugin.ts";
import type { Volumes } from "../../../../services/node-agent/src/storage/volumes/volumes.ts";
import { pick } from "../../control/scenario.ts";
import { CGROUPS, type Container, type Process } from "../machine/machine.ts";

/** As in the real kubelet: the wait for the list of pods, after which those with a sandbox start without it. */
const OFFLINE_AFTER_MS = 3000;
const RETRY_BACKOFF = { baseMs: 200, maxMs: 10_000 };
const READINESS = ["ContainersReady", "Ready"];
/** As in the real eviction manager. */
const EVICTION_INTERVAL_MS = 10_000;
const NO_SOURCES = {} as EnvironmentSources;

type Prepared = ReadonlyMap<string, PreparedVolume>;

export interface KubeletOptions {
  readonly process: Process;
  readonly client: ApiClient;
  readonly pods: Informer<Pod>;
  readonly volumes: Volumes;
  readonly data: NodeData;
  readonly freeDisk: () => Promise<unknown>;
  /** Whether the node ends all pods, and rejects new ones. */
  readonly isShuttingDown: () => boolean;
  /** The program of all containers. */
  readonly entrypoint: (container: Container) => Promise<void>;
}

/** A model of the life of pods. The real code prepares their volumes, permits each start, and frees a full disk. */
export class Kubelet {
  private readonly options: KubeletOptions;
  private readonly managed = new Set<string>();
  private readonly evicted = new Set<string | undefined>();

  constructor(options: KubeletOptions) {
    this.options = options;
  }

  async start(): Promise<void> {
    const { pods, process, volumes } = this.options;
    pods.onChange(({ object }) => this.manage(object));
    process.run(() => this.keepDiskFree());
    await Promise.race([pods.synced, sleep(OFFLINE_AFTER_MS)]);
    for (const pod of process.machine.sandboxes.values()) this.manage(pod);
    await pods.synced;
    for (const uid of await volumes.uids()) if (!this.managed.has(uid)) await volumes.remove(uid);
  }

  /** The disk stays full whatever is removed, so the agent removes all that it may, and then evicts pods. */
  private async keepDiskFree(): Promise<never> {
    const { freeDisk, pods, process } = this.options;
    const { machine } = process;
    const { count, prng } = machine.context;
    for (; ; await sleep(1000)) {
      if (!machine.disk.isFull) continue;
      await freeDisk();
      const running = pods.list().filter(({ metadata }) => machine.containerIn(metadata.uid!));
      if (machine.disk.isFull && running.length > 0) {
        const pod = pick(prng, running);
        machine.note(`evicts ${keyOf(pod)}`);
        count("pods evicted");
        this.evicted.add(pod.metadata.uid);
      }
      await sleep(EVICTION_INTERVAL_MS);
    }
  }

  private manage(pod: Pod): void {
    const uid = pod.metadata.uid!;
    if (this.managed.has(uid)) return;
    this.managed.add(uid);
    this.options.process.run(async () => {
      await Promise.all([this.keepRunning(pod).then(() => this.stop(pod)), this.keepReporting(pod)]);
      await this.remove(pod);
      this.managed.delete(uid);
      // A restore of the cluster's state may have brought the pod back.
      if (this.wanted(pod)) this.manage(pod);
    });
  }

  /** Returns the present state of a pod, or undefined once it is gone. */
  private latest(pod: Pod): Pod | undefined {
    const { pods } = this.options;
    const found = pods.hasSynced ? pods.get(pod.metadata.namespace!, pod.metadata.name) : pod;
    return found?.metadata.uid === pod.metadata.uid ? found : undefined;
  }

  private wanted(pod: Pod): Pod | undefined {
    if (this.options.isShuttingDown()) this.evicted.add(pod.metadata.uid);
    const found = this.evicted.has(pod.metadata.uid) ? undefined : this.latest(pod);
    return found === undefined || found.metadata.deletionTimestamp || isPodTerminal(found) ? undefined : found;
  }

  private async keepRunning(first: Pod): Promise<void> {
    const { process, volumes } = this.options;
    const { machine } = process;
    let prepared: Prepared | undefined;
    let failures = 0;
    let retryAt = 0;
    for (let pod = this.wanted(first); pod !== undefined; pod = this.wanted(first)) {
      try {
        if (process.monotonic() >= retryAt) {
          prepared ??= await volumes.prepare(withOnlyClaims(pod), NO_SOURCES);
          if (machine.containerIn(pod.metadata.uid!) === undefined) await this.startContainer(pod, prepared);
        }
      } catch (thrown) {
        machine.note(`${keyOf(pod)} waits: ${errorFrom(thrown).message}`);
        retryAt = process.monotonic() + backoffDelay(RETRY_BACKOFF, failures++);
      }
      await process.work(200, 1500);
    }
  }

  private async startContainer(pod: Pod, prepared: Prepared): Promise<void> {
    const { data, entrypoint, process, volumes } = this.options;
    const { machine } = process;
    const uid = pod.metadata.uid!;
    machine.sandboxes.set(uid, pod);
    machine.disk.makeFolders(join(CGROUPS, uid));
    if (hasPredecessor(pod, this.livePods())) throw new Error("the deleted pod of this name still runs");
    await process.work(25, 350);
    const paths = pathsOf(pod, await volumes.confirm(withOnlyClaims(pod), NO_SOURCES, prepared));
    // The runtime creates a missing folder together with the container, and mounts it at the start.
    for (const path of paths.values()) machine.disk.makeFolders(path);
    await process.work(25, 350);
    await data.permit(pod);
    const mounts = new Map([...paths].map(([claim, path]) => [claim, machine.disk.get(path)]));
    const container = { pod, process: machine.spawn(keyOf(pod)), mounts, isReady: false };
    machine.containers.set(uid, container);
    machine.note(`starts ${keyOf(pod)}`);
    container.process.run(() => entrypoint(container));
  }

  /**
   * As in the real runtime index, a pod is live while it has a sandbox of this boot. That is before its container runs,
   * so of two starts that overlap, one sees the other (seed 424660).
   */
  private livePods(): LivePod[] {
    const { disk, sandboxes } = this.options.process.machine;
    return [...sandboxes]
      .filter(([uid]) => disk.get(CGROUPS).entries.has(uid))
      .map(([uid, { metadata }]) => ({ name: metadata.name, namespace: metadata.namespace!, uid }));
  }

  private async stop(pod: Pod): Promise<void> {
    const { process } = this.options;
    const { machine } = process;
    const uid = pod.metadata.uid!;
    if (machine.sandboxes.has(uid)) machine.sandboxes.set(uid, this.latest(pod) ?? pod);
    const container = machine.containerIn(uid);
    if (container !== undefined) {
      await process.work(10, 3000);
      container.process.isAlive = false;
      machine.note(`stops ${keyOf(pod)}`);
    }
    machine.sandboxes.delete(uid);
  }

  private async remove(pod: Pod): Promise<void> {
    const { client, process, volumes } = this.options;
    const { name, namespace, uid = "" } = pod.metadata;
    while (this.latest(pod) && !this.wanted(pod)) {
      const options = { gracePeriodSeconds: 0, preconditions: { uid } };
      const present = this.latest(pod)!;
      const api = client.resource<Pod>(PODS, namespace);
      if (present.metadata.deletionTimestamp) await attempt(api.delete(name, options));
      else if (!isPodTerminal(present)) await attempt(api.updateStatus({ ...present, status: evictedStatus(present) }));
      await process.work(50, isPodTerminal(present) ? 3000 : 500);
    }
    await volumes.remove(uid);
    process.machine.disk.remove(join(CGROUPS, uid));
  }

  private async keepReporting(first: Pod): Promise<void> {
    const { client, process } = this.options;
    for (let pod = this.wanted(first); pod !== undefined; pod = this.wanted(first)) {
      const container = process.machine.containers.get(pod.metadata.uid!);
      const isReady = container !== undefined && container.process.isAlive && container.isReady;
      const isReported =
        pod.status?.phase === "Running" &&
        !isOnLostNode(pod) &&
        isPodReady(pod) === isReady &&
        isConditionTrue(pod.status, "ContainersReady") === isReady;
      if (container !== undefined && !isReported)
        await attempt(client.resource<Pod>(PODS).updateStatus({ ...pod, status: runningStatus(pod, isReady) }));
      await process.work(200, 1500);
    }
  }
}

/** Ignores the errors of a request that its caller's loop repeats. */
export function attempt<T>(request: Promise<T>): Promise<T | undefined> {
  return ignoring(["Conflict", "Forbidden", "NotFound", "ServiceUnavailable", "Unknown"], request);
}

/** Leaves out the volumes that the model lacks. */
function withOnlyClaims(pod: Pod): Pod {
  const volumes = pod.spec.volumes?.filter(({ persistentVolumeClaim }) => persistentVolumeClaim) ?? [];
  return { ...pod, spec: { ...pod.spec, volumes } };
}

/** Returns the paths of a pod's claims, by `NAMESPACE/CLAIM`. */
function pathsOf(pod: Pod, prepared: Prepared): Map<string, string> {
  return new Map(
    withOnlyClaims(pod).spec.volumes!.map(({ name, persistentVolumeClaim }) => [
      `${pod.metadata.namespace}/${persistentVolumeClaim!.claimName}`,
      prepared.get(name)!.path,
    ]),
  );
}

function evictedStatus(pod: Pod): PodStatus {
  const status = runningStatus(pod, false);
  const state = { terminated: { exitCode: 137, finishedAt: formatTime(Date.now()) } };
  const containerStatuses = status.containerStatuses!.map((one) => ({ ...one, started: false, state }));
  return { ...status, phase: "Failed", reason: "Evicted", containerStatuses };
}

function runningStatus({ spec, status = {} }: Pod, ready: boolean): PodStatus {
  const now = formatTime(Date.now());
  return {
    ...status,
    phase: "Running",
    conditions: [
      ...(status.conditions ?? []).filter(({ type }) => !READINESS.includes(type)),
      ...READINESS.map((type) => ({ type, status: ready ? "True" : "False", lastTransitionTime: now })),
    ],
    containerStatuses: spec.containers.map(({ name, image = "" }) => ({
      name,
      image,
      imageID: "",
      restartCount: 0,
      ready,
      started: true,
      state: { running: { startedAt: now } },
    })),
  };
}
