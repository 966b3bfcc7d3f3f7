import { type Node, type Pod, formatIpv4, ipv4Bounds, isPodReady, parseIpv4Cidr } from "@trireme/api";
import { type Clock, sleep } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { ClusterConnection } from "../../../services/node-agent/src/cluster/cluster-connection.ts";
import type { Drainer } from "../../../services/node-agent/src/traffic/drain/drainer.ts";
import type { NodeIdentity, PodFacts } from "../../../services/node-agent/src/model/facts.ts";
import { podBehaviour } from "../../../services/node-agent/src/model/lifecycle/pod-behaviour.ts";
import { podStatus } from "../../../services/node-agent/src/model/lifecycle/pod-status.ts";
import { StatusWriter } from "../../../services/node-agent/src/pods/status/status-writer.ts";
import type { ConfigWatcher, WatchedConfig } from "../../../services/node-agent/src/cluster/config-watch.ts";
import { configRefs, tokenProjections } from "../../../services/node-agent/src/storage/volumes/payload.ts";
import { ApiTokenSource } from "../../../services/node-agent/src/storage/volumes/tokens.ts";

/** Like the agent, a hollow node repeats a step that failed. */
const MAX_ATTEMPTS = 30;
const RETRY_MS = 1000;

export interface HollowPodsOptions {
  readonly node: NodeIdentity;
  readonly cluster: ClusterConnection;
  readonly watcher: ConfigWatcher;
  readonly drainer: Drainer;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The pods of a hollow node. They cause the requests of real pods, but start and stop at once. */
export class HollowPods {
  private readonly options: HollowPodsOptions;
  private readonly statuses: StatusWriter;
  private readonly tokens: ApiTokenSource;
  /** The offset of each pod's address in the node's pod CIDR, by uid. */
  private readonly hosts = new Map<string, number>();
  /** The ConfigMaps and Secrets of volumes. They stay watched until the node stops. */
  private readonly watches = new Map<string, WatchedConfig>();
  private stopped = false;

  constructor(options: HollowPodsOptions) {
    const { clock, cluster, log } = options;
    this.options = options;
    this.statuses = new StatusWriter({ client: cluster.client, pods: cluster.informers.pods, clock, log });
    this.tokens = new ApiTokenSource(cluster.client, clock, log);
  }

  start({ spec }: Node): void {
    const { first } = ipv4Bounds(parseIpv4Cidr(spec!.podCIDR)!);
    this.options.cluster.informers.pods.onChange(({ type, object: pod, old }) => {
      const { uid = "", deletionTimestamp } = pod.metadata;
      if (type === "deleted") {
        this.hosts.delete(uid);
        this.statuses.delete(uid);
      } else if (deletionTimestamp !== undefined) {
        if (old?.metadata.deletionTimestamp === undefined) void this.retry(() => this.terminate(pod));
      } else if (old === undefined || (isPodReady(old) && !isPodReady(pod))) {
        const ip = formatIpv4(first + this.hostOf(uid));
        void this.retry(() => this.run(pod, ip));
      }
    });
  }

  stop(): void {
    this.stopped = true;
    for (const uid of this.hosts.keys()) this.statuses.delete(uid);
    for (const watch of this.watches.values()) watch.stop();
  }

  private hostOf(uid: string): number {
    const used = new Set(this.hosts.values());
    let host = 2;
    while (used.has(host)) host += 1;
    return this.hosts.get(uid) ?? this.hosts.set(uid, host).get(uid)!;
  }

  private async run(pod: Pod, ip: string): Promise<void> {
    const { clock, cluster, node, watcher } = this.options;
    const { namespace = "", uid = "" } = pod.metadata;
    if (!this.hosts.has(uid)) return;
    for (const ref of configRefs(pod)) {
      const key = [ref.kind, namespace, ref.name].join("/");
      if (!this.watches.has(key))
        this.watches.set(
          key,
          watcher.watch(ref, namespace, () => {}),
        );
    }
    for (const projection of (pod.spec.volumes ?? []).flatMap(tokenProjections)) await this.tokens.get(pod, projection);
    for (const { name } of pod.spec.containers) {
      for (const reason of ["Pulled", "Created", "Started"]) cluster.events.normal(pod, reason, `${reason} ${name}`);
    }
    this.statuses.report(pod, podStatus(runningFacts(pod, node, ip, clock.now()), node, pod.status, clock.now()));
  }

  private async terminate(pod: Pod): Promise<void> {
    await this.options.drainer.drain(pod);
    await this.statuses.remove(pod);
  }

  private async retry(step: () => Promise<void>): Promise<void> {
    for (let attempt = 1; attempt <= MAX_ATTEMPTS && !this.stopped; attempt++) {
      try {
        return await step();
      } catch (err) {
        this.options.log.warn("pod step failed", { err, attempt });
        await sleep(RETRY_MS);
      }
    }
  }
}

/** Returns the state of a pod whose containers all run and are ready. Init containers are not supported. */
function runningFacts(pod: Pod, node: NodeIdentity, ip: string, now: number): PodFacts & { readonly pod: Pod } {
  const { uid = "", namespace = "", name } = pod.metadata;
  const { facts } = podBehaviour({ uid, namespace, name, node }).initial();
  const containers = pod.spec.containers.map(({ name: container, image = "" }) => ({
    id: `${uid}-${container}`,
    name: container,
    attempt: 0,
    sandboxId: uid,
    image,
    imageRef: image,
    createdAt: now,
    startedAt: now,
    finishedAt: 0,
    exitCode: 0,
    reason: "",
    message: "",
    crashStep: 0,
    state: "running" as const,
  }));
  const sandboxes = [{ id: uid, attempt: 0, ready: true, ip, createdAt: now }];
  const probes = Object.fromEntries(containers.map(({ id }) => [id, { started: true, ready: true, listens: true }]));
  return { ...facts, pod, probes, runtime: { ...facts.runtime, sandboxes, containers } };
}
