import {
  type NetworkPolicy,
  type NetworkPolicyPeer,
  type NetworkPolicyPort,
  type Pod,
  labelSelectorMatches,
} from "@trireme/api";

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
