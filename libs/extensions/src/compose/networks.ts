/** The borders between projects. */

/** Namespace label with its Pod Security level. NetworkPolicies see the cluster's default in a namespace without it. */
export const ENFORCE_LABEL = "pod-security.kubernetes.io/enforce";

/** Namespace label. If "true", its pods reach the services of all projects. */
export const REACHES_PROJECTS = "trireme.dev/reaches-projects";

/** NetworkPolicy annotation. If "true", the policy also admits the nodes, and so all pods with `hostNetwork`. */
export const ADMITS_NODES = "trireme.dev/admits-nodes";

/**
 * NetworkPolicy annotation. If "true", the policy also admits all clients to the ports in a pod's `TARGET_PORT`
 * annotations, so that old pods keep serving while a release changes a published port.
 */
export const ADMITS_PUBLISHED = "trireme.dev/admits-published-ports";

/** Returns the namespaces that may own a network: compose names the networks of a project `PROJECT_NAME`. */
export const networkOwners = (network: string): string[] =>
  [...network.slice(0, 64).matchAll(/_/g)].map(({ index }) => network.slice(0, index).replaceAll("_", "-"));
