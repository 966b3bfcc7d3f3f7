/** What the namespace of a tenant may use only with an administrator's grant. Pure. */
import { GRANTS, type KubeObject, type Service, isClusterPort, podSpecOf } from "@trireme/api";
import { ANY_ADDRESS, INGRESS_BINDINGS, boundPortsOf, formatBoundPort, loopbackPortsOf } from "./published-ports.ts";

/** Whether a grant names a port of the Ingress or of the cluster itself. Such a grant has no effect. */
export function isReservedGrant(grant: string): boolean {
  const [, number, protocol = ""] = /(\d+)\/(\w+)$/.exec(grant) ?? [];
  return INGRESS_BINDINGS.some(({ port }) => port === Number(number)) || isClusterPort(protocol, Number(number));
}

/** Returns undefined for a namespace that needs no grants. */
export function grantsOf(namespace: KubeObject | undefined): string[] | undefined {
  return namespace?.metadata.annotations?.[GRANTS]?.split(/[\s,]+/).filter((one) => one && !isReservedGrant(one));
}

/** Returns the grants that a Service, a pod or a workload needs. */
export function neededGrants(kind: string, object: KubeObject): string[] {
  if (kind !== "Service") {
    const name = podSpecOf({ ...object, kind })?.priorityClassName;
    return name?.startsWith("system-") ? [name] : [];
  }
  const service = object as Service;
  const fixed = boundPortsOf(service).filter(
    ({ address, index, port }) => address !== ANY_ADDRESS || port !== service.spec.ports![index]!.nodePort,
  );
  return [...new Set([...fixed, ...loopbackPortsOf(service)].map(formatBoundPort))];
}
