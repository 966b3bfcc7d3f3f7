/** Label and annotation keys for sandboxes and containers, the same as kubelet's. */
export const POD_NAME = "io.kubernetes.pod.name";
export const POD_NAMESPACE = "io.kubernetes.pod.namespace";
export const POD_UID = "io.kubernetes.pod.uid";
export const CONTAINER_NAME = "io.kubernetes.container.name";
export const RESTART_COUNT = "io.kubernetes.container.restartCount";
export const TERMINATION_POLICY = "io.kubernetes.container.terminationMessagePolicy";
/** Annotation that records the image name from the container spec, since the runtime reports only the image ID. */
export const IMAGE = "trireme.io/image";
/** Annotation with the IDs of the images that a container mounts, separated by commas. */
export const VOLUME_IMAGES = "trireme.io/volume-images";
/** Annotation that records the CrashLoopBackOff step, so that it survives an agent restart. */
export const CRASH_STEP = "trireme.io/crash-step";
/** Annotation of a sandbox with a user namespace: the node's id of its root, and the first of its range. */
export const ROOT_ID = "trireme.io/root-id";
