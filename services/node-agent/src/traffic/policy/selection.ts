import {
  type Ipv4,
  type Ipv4Cidr,
  type Namespace,
  type NetworkPolicy,
  type NetworkPolicyPeer,
  type NetworkPolicyPort,
  type Pod,
  labelSelectorMatches,
} from "@trireme/api";
import type { HttpPort } from "../proxy/http-ports.ts";

/** Inputs to a node's policy rules. `peers` and `local` exclude host-network pods. */
export interface PolicyState {
  readonly policies: readonly NetworkPolicy[];
  readonly namespaces: readonly Namespace[];
  /** All pods in the cluster. */
  readonly peers: ReadonlyMap<Ipv4, Pod>;
  /** The pods on this node. */
  readonly local: ReadonlyMap<Ipv4, Pod>;
  /** Addresses of the nodes, which run the cluster DNS and the ingress proxies. */
  readonly nodes: readonly Ipv4[];
  /** Pairs of an address and a source IP in a pod CIDR that represents it in the tunnel. */
  readonly aliases: readonly (readonly [Ipv4, Ipv4])[];
  readonly podCidrs: readonly Ipv4Cidr[];
  readonly httpPorts?: readonly HttpPort[];
}

export type Direction = "ingress" | "egress";

/** Returns whether the policy restricts connections of the selected pods in this direction. */
export function isolates({ spec }: NetworkPolicy, direction: Direction): boolean {
  const types = spec.policyTypes ?? [];
  if (types.length > 0) return types.includes(direction === "ingress" ? "Ingress" : "Egress");
  return direction === "ingress" || (spec.egress ?? []).length > 0;
}

/** Returns whether the policy selects the pod. */
export function selects({ metadata, spec }: NetworkPolicy, pod: Pod): boolean {
  return (
    metadata.namespace === pod.metadata.namespace && labelSelectorMatches(spec.podSelector ?? {}, pod.metadata.labels)
  );
}

/** Returns the rules of one direction. An empty list of peers or ports matches all. */
export function rulesOf(
  { spec }: NetworkPolicy,
  direction: Direction,
): { readonly peers: readonly NetworkPolicyPeer[]; readonly ports: readonly NetworkPolicyPort[] }[] {
  return direction === "ingress"
    ? (spec.ingress ?? []).map(({ from, ports }) => ({ peers: from ?? [], ports: ports ?? [] }))
    : (spec.egress ?? []).map(({ to, ports }) => ({ peers: to ?? [], ports: ports ?? [] }));
}
