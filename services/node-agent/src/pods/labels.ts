/** Labels and annotations of sandboxes and containers, with kubelet's names. */
export const POD_NAME = "io.kubernetes.pod.name";
export const POD_NAMESPACE = "io.kubernetes.pod.namespace";
export const POD_UID = "io.kubernetes.pod.uid";
export const CONTAINER_NAME = "io.kubernetes.container.name";
export const RESTART_COUNT = "io.kubernetes.container.restartCount";
export const TERMINATION_POLICY = "io.kubernetes.container.terminationMessagePolicy";
/** The image in the spec of the container. The runtime only reports its ID. */
export const IMAGE = "trireme.io/image";
/** The last crash backoff step, which is stored because it must survive a restart of the agent. */
export const CRASH_STEP = "trireme.io/crash-step";
