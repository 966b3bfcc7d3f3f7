import type { Pod } from "@trireme/api";
import { isReservedHostPort, parseIpv4, parsePort } from "@trireme/api";
import type { DeepPartial, PodSandboxConfig } from "@trireme/cri";
import { Protocol } from "@trireme/cri";

const PROTOCOLS: Readonly<Record<string, Protocol>> = { TCP: Protocol.TCP, UDP: Protocol.UDP, SCTP: Protocol.SCTP };

/**
 * Returns a pod's host port mappings, skipping ports reserved for cluster components. Validation rejects those ports,
 * but a pod that predates the rule must not take over the node's DNS or agent port.
 */
export function portMappingsOf(pod: Pod): DeepPartial<PodSandboxConfig>["portMappings"] {
  if (pod.spec.hostNetwork) return [];
  return pod.spec.containers
    .flatMap((container) => container.ports ?? [])
    .flatMap(({ hostIP = "", hostPort, containerPort, protocol = "TCP" }) => {
      const port = parsePort(hostPort);
      if (port === undefined || isReservedHostPort(protocol, port)) return [];
      if (hostIP !== "" && parseIpv4(hostIP) === undefined) return [];
      return [{ protocol: PROTOCOLS[protocol] ?? Protocol.TCP, containerPort, hostPort: port, hostIp: hostIP }];
    });
}
