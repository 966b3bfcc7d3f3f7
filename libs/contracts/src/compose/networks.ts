/** The borders between projects. */
import type { Ipv4Cidr } from "@trireme/api";

/**
 * Pods see an outsider at an address of this range if a node cannot preserve its real address. No client has such an
 * address (RFC 7526). Unlike the other reserved ranges, it is not in the lists of private networks of common libraries.
 */
export const OUTSIDER_RANGE = "192.88.99.0/24" as Ipv4Cidr;

/** The clients on nodes that NetworkPolicies select like pods of `kube-system`, by `app.kubernetes.io/name`. */
export type NodeClient = "ingress" | "loopback-relay" | "host-network";

/** Namespace label with its Pod Security level. NetworkPolicies see the cluster's default in a namespace without it. */
export const ENFORCE_LABEL = "pod-security.kubernetes.io/enforce";

/** Returns the namespaces that may own a network: compose names the networks of a project `PROJECT_NAME`. */
export const networkOwners = (network: string): string[] =>
  [...network.slice(0, 64).matchAll(/_/g)].map(({ index }) => network.slice(0, index).replaceAll("_", "-"));
