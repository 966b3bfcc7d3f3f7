/** What the namespace of a tenant may use only with an administrator's grant. Pure. */
import { GRANTS, type KubeObject, type Service, podSpecOf } from "@trireme/api";
import { ANY_ADDRESS, boundPortsOf, formatBoundPort, loopbackPortsOf } from "./published-ports.ts";

/** Returns undefined for a namespace that needs no grants. */
export function grantsOf(namespace: KubeObject | undefined): string[] | undefined {
  return namespace?.metadata.annotations?.[GRANTS]?.split(/[\s,]+/).filter(Boolean);
}

/** Returns the grants that a Service, a pod or a workload needs. */
export function neededGrants(kind: string, object: KubeObject): string[] {
  if (kind !== "Service") {
    const name = podSpecOf({ ...object, kind })?.priorityClassName;
    return name?.startsWith("system-") ? [name] : [];
  }
  const ports = [...boundPortsOf(object as Service), ...loopbackPortsOf(object as Service)];
  return [...new Set(ports.filter(({ address }) => address !== ANY_ADDRESS).map(formatBoundPort))];
}
