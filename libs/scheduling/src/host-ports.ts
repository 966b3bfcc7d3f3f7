import type { Pod } from "@trireme/api";

/** A host port that a pod requests. */
interface HostPort {
  readonly protocol: string;
  readonly ip: string;
  readonly port: number;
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

function isSidecar(container: { restartPolicy?: string }): boolean {
  return container.restartPolicy === "Always";
}
