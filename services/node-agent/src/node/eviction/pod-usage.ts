import { existsSync } from "node:fs";
import { join } from "node:path";
import { type Pod, keyOf } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { EvictionSignal } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { POD_UID } from "../../model/labels.ts";
import type { UsageReader } from "../metrics/measured.ts";
import type { PodCgroups } from "../../runtime/pod-cgroups.ts";
import type { PodHost } from "../../runtime/pod-host.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import { diskUsage } from "../../storage/volumes/disk-usage.ts";
import type { PodUse } from "./victim.ts";

export interface PodUsageOptions {
  readonly cri: Pick<Cri, "listContainerStats">;
  readonly index: Pick<RuntimeIndex, "get" | "relist" | "running">;
  readonly memory: Pick<UsageReader, "read">;
  readonly cgroups: Pick<PodCgroups, "processesOf">;
  readonly host: Pick<PodHost, "logDirectory">;
  /** Root directory for pod volumes. */
  readonly volumeRoot: string;
  /** containerd's folder for the files of sandboxes and containers. */
  readonly runtimeRoot: string;
  readonly log: Logger;
  readonly sizeOf?: typeof diskUsage;
}

/** Measures each running pod's usage of the starved resource. */
export class PodUsage {
  private readonly options: PodUsageOptions;

  constructor(options: PodUsageOptions) {
    this.options = options;
  }

  async measure(signal: EvictionSignal, pods: readonly Pod[]): Promise<PodUse[]> {
    const { cgroups, index, memory } = this.options;
    // Relist first: a pod that has just started may be causing the pressure.
    await index.relist();
    const running = new Set(index.running().map(({ pod }) => pod.uid));
    const candidates = pods.filter(({ metadata }) => running.has(metadata.uid ?? ""));
    if (signal === "pid.available") {
      return candidates.map((pod) => ({
        pod,
        used: cgroups.processesOf(pod.metadata.uid ?? ""),
        containers: new Map<string, number>(),
      }));
    }
    if (signal === "memory.available") {
      const measured = memory.read().map(({ container, pod, stats }): Sample => {
        return { uid: pod.uid, name: container.name, used: stats.memory.workingSet };
      });
      return candidates.map((pod) => sumOf(pod, measured, 0));
    }
    const uids = new Map(index.running().map(({ container, pod }) => [container.id, pod.uid]));
    return this.onDisk(candidates, signal === "nodefs.inodesFree", ({ id }) => uids.get(id));
  }

  /** Returns the bytes of pods on the disk. Unlike {@link measure}, it includes the pods and containers that have ended. */
  measureFiles(pods: readonly Pod[]): Promise<PodUse[]> {
    return this.onDisk(pods, false, ({ labels }) => labels[POD_UID]);
  }

  private async onDisk(pods: readonly Pod[], isInodes: boolean, podOf: PodOfContainer): Promise<PodUse[]> {
    const { log } = this.options;
    const layers = await this.writableLayers(isInodes, podOf);
    const uses: PodUse[] = [];
    for (const pod of pods) {
      try {
        uses.push(sumOf(pod, layers, await this.filesOf(pod, isInodes)));
      } catch (thrown) {
        // A timeout for one pod must not block all evictions.
        log.warn("failed to measure disk usage of pod", { pod: keyOf(pod), err: errorFrom(thrown) });
        uses.push({ ...sumOf(pod, layers, 0), isIncomplete: true });
      }
    }
    return uses;
  }

  private async writableLayers(isInodes: boolean, podOf: PodOfContainer): Promise<Sample[]> {
    return (await this.options.cri.listContainerStats()).flatMap(({ attributes, writableLayer }): Sample[] => {
      const uid = attributes && podOf(attributes);
      const used = isInodes ? writableLayer?.inodesUsed : writableLayer?.usedBytes;
      return uid === undefined ? [] : [{ uid, name: attributes?.metadata?.name ?? "", used: Number(used?.value ?? 0) }];
    });
  }

  /** Returns the size of a pod's emptyDirs, logs and mounted files, such as /etc/hosts, on the node's disk. */
  private async filesOf({ metadata }: Pod, isInodes: boolean): Promise<number> {
    const { host, index, runtimeRoot, sizeOf = diskUsage, volumeRoot } = this.options;
    const { namespace = "default", name, uid = "" } = metadata;
    const folders = ["volumes", "files"].map((folder) => join(volumeRoot, uid, folder));
    // The pod can write its /etc/hostname, its /etc/resolv.conf and the VOLUMEs of its images.
    for (const kind of ["sandboxes", "containers"] as const)
      for (const { id } of index.get(uid)?.[kind] ?? []) folders.push(join(runtimeRoot, kind, id));
    const paths = [...folders, host.logDirectory(namespace, name, uid)].filter(existsSync);
    if (paths.length === 0) return 0;
    return sizeOf(paths, isInodes ? "inodes" : "bytes");
  }
}

/** Returns the UID of a container's pod, or undefined to omit the container. */
type PodOfContainer = (container: { id: string; labels: Record<string, string> }) => string | undefined;

interface Sample {
  readonly uid: string;
  readonly name: string;
  readonly used: number;
}

function sumOf(pod: Pod, samples: readonly Sample[], others: number): PodUse {
  const own = samples.filter(({ uid }) => uid === pod.metadata.uid);
  const containers = new Map(own.map(({ name, used }) => [name, used]));
  return { pod, used: own.reduce((total, { used }) => total + used, others), containers };
}
