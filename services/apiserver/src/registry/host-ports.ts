import {
  type CronJob,
  type Deployment,
  type FieldError,
  type KubeObject,
  type Pod,
  type PodSpec,
  type PodTemplate,
  type Resource,
  ipv4Number,
  parseIpv4,
} from "@trireme/api";
import { deepEqual } from "./equality.ts";
import type { ClusterAddresses } from "./external-addresses.ts";

/** Returns the pod spec of a pod or workload, and its path. */
function podSpecOf(of: Resource, object: KubeObject | undefined): [path: string, spec: PodSpec | undefined] {
  switch (of.custom === undefined ? of.resource : "") {
    case "pods":
      return ["spec", (object as Pod | undefined)?.spec];
    case "deployments":
    case "replicasets":
    case "replicationcontrollers":
    case "daemonsets":
    case "statefulsets":
    case "jobs":
      return ["spec.template.spec", (object as Deployment | undefined)?.spec?.template?.spec];
    case "podtemplates":
      return ["template.spec", (object as PodTemplate | undefined)?.template?.spec];
    case "cronjobs":
      return [
        "spec.jobTemplate.spec.template.spec",
        (object as CronJob | undefined)?.spec?.jobTemplate?.spec?.template?.spec,
      ];
    default:
      return ["", undefined];
  }
}

/**
 * Validates host ports against the cluster's settings: they must not overlap with node ports, Services or pod
 * addresses. Unchanged ports are allowed.
 */
export function hostPortErrors(
  resource: Resource,
  next: KubeObject,
  current: KubeObject | undefined,
  { nodePorts, services, pods }: ClusterAddresses,
): FieldError[] {
  const [path, spec] = podSpecOf(resource, next);
  if (spec === undefined || spec.hostNetwork === true) return [];
  const old = new Map(podSpecOf(resource, current)[1]?.containers?.map(({ name, ports }) => [name, ports]));
  const errors: FieldError[] = [];
  const invalid = (field: string, value: unknown, problem: string): void =>
    void errors.push({
      field,
      reason: "FieldValueInvalid",
      message: `Invalid value: ${JSON.stringify(value)}: ${problem}`,
    });
  for (const [index, { name, ports = [] }] of (spec.containers ?? []).entries()) {
    if (!ports.some(({ hostPort }) => hostPort)) continue;
    if (deepEqual(old.get(name), ports)) continue;
    for (const [portIndex, { hostIP = "", hostPort = 0 }] of ports.entries()) {
      const at = `${path}.containers[${index}].ports[${portIndex}]`;
      if (hostPort >= nodePorts.from && hostPort <= nodePorts.to) {
        invalid(
          `${at}.hostPort`,
          hostPort,
          `may not be in the range of node ports (${nodePorts.from}-${nodePorts.to})`,
        );
      }
      const address = parseIpv4(hostIP);
      const isVirtual = [services, pods].some(({ first, size }) => {
        const offset = address === undefined ? -1 : ipv4Number(address) - first;
        return offset >= 0 && offset < size;
      });
      if (hostPort && isVirtual) invalid(`${at}.hostIP`, hostIP, "must be an address of a node");
    }
  }
  return errors;
}
