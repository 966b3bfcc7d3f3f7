import type { Pod } from "@trireme/api";
import type { Snapshot } from "./snapshot.ts";
import { type VolumeNeeds, volumeNeeds } from "./volumes.ts";
import { type ResourceAmounts, podRequests, podRequestsForScoring } from "./resources.ts";

/** A host port that a pod requests. */
interface HostPort {
  readonly protocol: string;
  readonly ip: string;
  readonly port: number;
}

/** A pod with the values that filters and scorers derive from it. */
export interface PodContext {
  readonly pod: Pod;
  readonly requests: ResourceAmounts;
  readonly requestsForScoring: ResourceAmounts;
  readonly hostPorts: readonly HostPort[];
  /** uid of the controlling owner, shared by the replicas of a workload. */
  readonly owner: string | undefined;
  readonly volumes: VolumeNeeds;
}

export function podContext(pod: Pod, snapshot: Snapshot = { nodes: [] }): PodContext {
  return {
    pod,
    requests: podRequests(pod),
    requestsForScoring: podRequestsForScoring(pod),
    hostPorts: hostPortsOf(pod),
    owner: controllerUid(pod),
    volumes: volumeNeeds(pod, snapshot),
  };
}

/** Returns the host ports of a pod. With `hostNetwork` these are all container ports. */
export function hostPortsOf(pod: Pod): HostPort[] {
  const ports: HostPort[] = [];
  for (const container of [...pod.spec.containers, ...(pod.spec.initContainers ?? []).filter(isSidecar)]) {
    for (const one of container.ports ?? []) {
      const port = one.hostPort ?? (pod.spec.hostNetwork === true ? one.containerPort : 0);
      if (port > 0) ports.push({ protocol: one.protocol ?? "TCP", ip: one.hostIP || "0.0.0.0", port });
    }
  }
  return ports;
}

/** Returns the keys that {@link isPortFree} looks up: each host port of the pod with and without its address. */
export function hostPortKeys(pod: Pod): string[] {
  return hostPortsOf(pod).flatMap(({ ip, port, protocol }) => [`${protocol}/${port}`, `${protocol}/${port}/${ip}`]);
}

/** Whether a host port conflicts with none in `used`. The wildcard address conflicts with all addresses. */
export function isPortFree(used: { has(key: string): boolean }, { ip, port, protocol }: HostPort): boolean {
  const key = `${protocol}/${port}`;
  return ip === "0.0.0.0" ? !used.has(key) : !used.has(`${key}/${ip}`) && !used.has(`${key}/0.0.0.0`);
}

/** Returns the uid of the owner reference with `controller: true`. */
export function controllerUid(pod: Pod): string | undefined {
  return pod.metadata.ownerReferences?.find((owner) => owner.controller === true)?.uid;
}

function isSidecar(container: { restartPolicy?: string }): boolean {
  return container.restartPolicy === "Always";
}
