import type { Container, Pod } from "@trireme/api";

/**
 * Field selector that nodes use to list and watch pods cluster-wide for NetworkPolicy enforcement. Nodes receive only
 * the {@link addressView} of each pod.
 */
export const PODS_WITH_ADDRESS = "status.podIP!=";

/** Returns a copy of the pod stripped down to what NetworkPolicies need: labels, IP address and named ports. */
export function addressView({ apiVersion, kind, metadata, spec, status = {} }: Pod): Pod {
  const containers = [...(spec.containers ?? []), ...(spec.initContainers ?? [])];
  return {
    ...pick({ apiVersion, kind }, "apiVersion", "kind"),
    metadata: pick(metadata, "name", "namespace", "uid", "resourceVersion", "creationTimestamp", "labels"),
    spec: { containers: containers.flatMap(namedPorts), ...pick(spec, "hostNetwork") },
    status: pick(status, "phase", "podIP"),
  } as Pod;
}

function namedPorts({ name, ports = [] }: Container): Container[] {
  const named = ports.filter((port) => (port.name ?? "") !== "");
  return named.length === 0 ? [] : [{ name, ports: named }];
}

/** Copies the given keys, skipping undefined values. */
function pick<T extends object, K extends keyof T>(object: T, ...keys: readonly K[]): Pick<T, K> {
  const set = keys.filter((key) => object[key] !== undefined).map((key) => [key, object[key]]);
  return Object.fromEntries(set) as Pick<T, K>;
}
