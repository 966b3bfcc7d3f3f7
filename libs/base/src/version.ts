/** The version of Trireme. A test keeps it equal to that of package.json and CHANGELOG.md. */
export const VERSION = "0.6.0";

/** The Kubernetes minor version that servers and nodes implement. CONTRIBUTING.md says how to raise it. */
export const KUBERNETES_MINOR = 36;

/** The Kubernetes version that servers and nodes report. */
export const KUBERNETES_VERSION = `v1.${KUBERNETES_MINOR}.0`;
