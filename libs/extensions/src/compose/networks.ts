/** The borders between projects. */

/** Namespace label with its Pod Security level. NetworkPolicies see the cluster's default in a namespace without it. */
export const ENFORCE_LABEL = "pod-security.kubernetes.io/enforce";

/** Returns the namespaces that may own a network: compose names the networks of a project `PROJECT_NAME`. */
export const networkOwners = (network: string): string[] =>
  [...network.slice(0, 64).matchAll(/_/g)].map(({ index }) => network.slice(0, index).replaceAll("_", "-"));
