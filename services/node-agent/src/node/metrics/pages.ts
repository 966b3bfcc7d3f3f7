import { readFileSync } from "node:fs";
import { ACTORS_PATH, actorsPage } from "@trireme/actor";
import type { Pod } from "@trireme/api";
import { DISK_USAGE_PATH } from "@trireme/contracts";
import type { Page, Registry } from "@trireme/telemetry";
import type { CgroupPaths } from "../../runtime/pod-cgroups.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import type { Prober } from "../../pods/probes/prober.ts";
import { machineCounters } from "../../runtime/usage/cgroup-files.ts";
import type { Volumes } from "../../storage/volumes/volumes.ts";
import type { TrafficReader } from "../../traffic/ingress/traffic-reader.ts";
import { type MachineSize, type PodInterfaces, renderCadvisor } from "./cadvisor.ts";
import { type DiskSources, diskPage } from "./disk-page.ts";
import { type MeasuredContainer, UsageReader, podInterfaces } from "./measured.ts";
import { renderProbes } from "./probe-page.ts";
import { renderResource } from "./resource.ts";
import { type MachineUsage, renderSummary } from "./summary.ts";
import { renderTraffic } from "./traffic.ts";
import { measureVolumes, renderVolumeStats } from "./volume-stats.ts";

/** Data sources for {@link agentPages}. */
export interface PageSources {
  readonly node: string;
  readonly kubelet: Registry;
  readonly proxy: Registry;
  readonly index: RuntimeIndex;
  readonly pods: { get(namespace: string, name: string): Pod | undefined; list(): readonly Pod[] };
  readonly prober: Prober;
  readonly volumes: Volumes;
  readonly traffic: Pick<TrafficReader, "totals">;
  readonly machine: MachineSize;
  readonly cgroups: CgroupPaths;
  readonly disk: DiskSources;
  /** Milliseconds since the epoch. */
  readonly now: () => number;
}

/** Returns the read-only endpoints of kubelet and kube-proxy, by path. */
export function agentPages(sources: PageSources): ReadonlyMap<string, Page> {
  const { kubelet, machine, node, now, pods, prober, proxy, traffic, volumes } = sources;
  const usage = new UsageReader(sources);
  return new Map<string, Page>([
    [
      "/metrics",
      async () =>
        [await kubelet.render(), await renderVolumeStats(volumes, pods.list()), renderTraffic(traffic.totals)].join(
          "\n",
        ),
    ],
    [
      "/metrics/cadvisor",
      async () => {
        const containers = usage.read();
        return renderCadvisor(containers, interfacesOf(containers, usage, pods), machine);
      },
    ],
    ["/metrics/resource", async () => renderResource(usage.read(), readMachineUsage())],
    ["/metrics/probes", async () => renderProbes(prober.tallies())],
    ["/metrics/proxy", () => proxy.render()],
    [ACTORS_PATH, actorsPage()],
    [
      "/stats/summary",
      async () =>
        renderSummary(node, usage.read(), readMachineUsage(), now(), await measureVolumes(volumes, pods.list())),
    ],
    [DISK_USAGE_PATH, diskPage(sources.disk)],
    ["/pods", async () => JSON.stringify({ kind: "PodList", apiVersion: "v1", metadata: {}, items: pods.list() })],
  ]);
}

/** Reads network counters once per pod. Skips host-network pods, which share the node's interfaces. */
function interfacesOf(
  containers: readonly MeasuredContainer[],
  { roots }: UsageReader,
  pods: PageSources["pods"],
): PodInterfaces[] {
  const done = new Set<string>();
  const out: PodInterfaces[] = [];
  for (const { pod, group } of containers) {
    if (roots === undefined || done.has(pod.uid)) continue;
    if (pods.get(pod.namespace, pod.name)?.spec.hostNetwork === true) continue;
    const interfaces = podInterfaces(roots, group);
    if (interfaces.length === 0) continue;
    done.add(pod.uid);
    out.push({ namespace: pod.namespace, name: pod.name, interfaces });
  }
  return out;
}

function readMachineUsage(): MachineUsage {
  const { cpuMicros, memoryBytes } = machineCounters(
    readFileSync("/proc/stat", "utf8"),
    readFileSync("/proc/meminfo", "utf8"),
  );
  return { cpuSeconds: cpuMicros / 1e6, workingSetBytes: memoryBytes };
}
