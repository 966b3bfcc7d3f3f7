import type { IngressClass, NetworkPolicy } from "../kinds.ts";

/** Equivalent to SetDefaults_IngressClass in Kubernetes. */
export function defaultIngressClass({ spec }: IngressClass): void {
  if (spec?.parameters) spec.parameters.scope ??= "Cluster";
}

/** Equivalent to SetDefaults_NetworkPolicy in Kubernetes. */
export function defaultNetworkPolicy({ spec }: NetworkPolicy): void {
  if (!spec) return;
  // An empty selector matches all pods.
  spec.podSelector ??= {};
  if (!spec.policyTypes?.length) spec.policyTypes = ["Ingress", ...(spec.egress?.length ? ["Egress"] : [])];
  for (const { ports = [] } of [...(spec.ingress ?? []), ...(spec.egress ?? [])]) {
    for (const port of ports) port.protocol ??= "TCP";
  }
}
