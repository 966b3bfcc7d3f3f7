import {
  type FieldError,
  type KubeObject,
  type PodSpec,
  invalidObject,
  ipv4Number,
  parseIpv4,
  valueAt,
} from "@trireme/api";
import type { ClusterAddresses } from "../allocation/external-addresses.ts";
import { deepEqual } from "../equality.ts";
import type { StrategyContext } from "./strategy.ts";

/**
 * Returns a `beforeWrite` that validates the host ports of the pod spec at `path`: they must not overlap with node
 * ports, Services or pod addresses. Unchanged ports are allowed.
 */
export function checkHostPorts(path: readonly string[]) {
  return <T extends KubeObject>(next: T, current: T | undefined, { at, ranges }: StrategyContext): T => {
    const [spec, before] = [next, current].map((object) => valueAt(object, path) as PodSpec | undefined);
    const errors = hostPortErrors(path.join("."), spec, before, ranges);
    if (errors.length > 0) throw invalidObject(at.resource, at.name, errors);
    return next;
  };
}

function hostPortErrors(
  path: string,
  spec: PodSpec | undefined,
  before: PodSpec | undefined,
  { nodePorts, services, pods }: ClusterAddresses,
): FieldError[] {
  if (spec === undefined || spec.hostNetwork === true) return [];
  const old = new Map(before?.containers?.map(({ name, ports }) => [name, ports]));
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
