import { readFileSync } from "node:fs";
import type { Pod } from "@trireme/api";
import { hasCode } from "@trireme/base";
import type { CgroupPaths } from "../../runtime/pod-cgroups.ts";
import type { RunningContainer, RuntimeIndex } from "../../runtime/runtime-index.ts";
import { type CgroupRoots, findCgroupRoots } from "../../runtime/usage/cgroup-files.ts";
import { type ContainerStats, readContainerStats } from "../../runtime/usage/container-stats.ts";

/** A running container and its resource usage. */
export interface MeasuredContainer extends RunningContainer {
  /** Image name as written in the pod spec. */
  readonly image: string;
  /** Path of the cgroup. */
  readonly group: string;
  readonly stats: ContainerStats;
}

export interface UsageReaderOptions {
  readonly cgroups: CgroupPaths;
  readonly index: Pick<RuntimeIndex, "running">;
  readonly pods: { get(namespace: string, name: string): Pod | undefined };
}

/** Reads the resource usage of all running containers. */
export class UsageReader {
  /** Cgroup mount points, or undefined if CPU or memory accounting is unavailable. */
  readonly roots: CgroupRoots | undefined = findCgroupRoots(readFileSync("/proc/self/mounts", "utf8"));
  private readonly options: UsageReaderOptions;

  constructor(options: UsageReaderOptions) {
    this.options = options;
  }

  read(): MeasuredContainer[] {
    const { cgroups, index, pods } = this.options;
    const { roots } = this;
    if (roots === undefined) return [];
    return index.running().flatMap(({ pod, container }) => {
      const group = `${cgroups.pathOf(pod.uid)}/${container.id}`;
      const stats = readContainerStats(roots, group);
      if (stats === undefined) return [];
      const { spec } = pods.get(pod.namespace, pod.name) ?? {};
      const declared = [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])];
      const image = declared.find((one) => one.name === container.name)?.image ?? container.image;
      return [{ pod, container, image, group, stats }];
    });
  }
}

/** Counters of one network interface. */
export interface InterfaceCounters {
  readonly name: string;
  readonly received: Readonly<Record<"bytes" | "packets" | "errors" | "dropped", number>>;
  readonly transmitted: Readonly<Record<"bytes" | "packets" | "errors" | "dropped", number>>;
}

/** Parses /proc/net/dev, skipping the loopback interface. */
export function parseNetDev(text: string): InterfaceCounters[] {
  return text.split("\n").flatMap((line) => {
    const match = /^ *([^:\s]+): *(.*)$/.exec(line);
    if (match === null || match[1] === "lo") return [];
    const [rb = 0, rp = 0, re = 0, rd = 0, , , , , tb = 0, tp = 0, te = 0, td = 0] = match[2]!.split(/ +/).map(Number);
    return [
      {
        name: match[1]!,
        received: { bytes: rb, packets: rp, errors: re, dropped: rd },
        transmitted: { bytes: tb, packets: tp, errors: te, dropped: td },
      },
    ];
  });
}

/** Reads a pod's network counters through one of its containers. Empty if the container has no processes. */
export function podInterfaces(roots: CgroupRoots, group: string): InterfaceCounters[] {
  try {
    const [pid] = readFileSync(`${roots.of("memory")}${group}/cgroup.procs`, "utf8").split("\n");
    if (pid === undefined || pid === "") return [];
    return parseNetDev(readFileSync(`/proc/${pid}/net/dev`, "utf8"));
  } catch (thrown) {
    if (hasCode(thrown, ["ENOENT", "ESRCH", "ENODEV", "EINVAL"])) return [];
    throw thrown;
  }
}
