/** Pod annotations for the releases of compose projects. Other clusters ignore them. */
import type { ContainerStatus, Pod } from "@trireme/api";

/** Changes with the pod's Secrets and ConfigMaps, which starts a rollout. */
export const CONFIG_CHECKSUM = "trireme.dev/config-checksum";

/**
 * On a ConfigMap or Secret, the checksum of the content that a release gave it. On a pod, those of its own release,
 * separated by commas. The files of such a pod follow manual edits, but not the content of another release.
 */
export const FILES_CHECKSUM = "trireme.dev/files-checksum";

/**
 * Prefix of a key that ends in the port name of a load balancer Service. The value replaces its `targetPort` for this pod, which
 * keeps the pod reachable while a release with another port starts.
 */
export const TARGET_PORT = "target-port.trireme.dev/";

/** A ready pod receives no traffic for this many seconds, as long as a pod of an earlier release serves. */
export const WARM_UP_SECONDS = "trireme.dev/warm-up-seconds";

/** How many seconds the pod's health checks allow for its start. Only clients read it. */
export const START_SECONDS = "trireme.dev/start-seconds";

/** If "true", the running pod receives traffic while no pod of the Service is ready. */
export const SERVE_UNREADY = "trireme.dev/serve-unready";

/** Prefix of a key that ends in a container's name. Its TCP probes pass if one of these ports is open: `80,9229`. */
export const PROBE_PORTS = "probe-ports.trireme.dev/";

/**
 * Prefix of a key that ends in a container's name. After exit code 0 the container is not restarted, and its pod stays
 * in the phase Running, so that no controller replaces it. With `complete` it counts as ready, with `stop` it does not.
 */
export const ON_SUCCESS = "on-success.trireme.dev/";

/**
 * Like {@link ON_SUCCESS} with `stop`, for the exit codes 1 to 127. A container that a signal or a reboot has ended
 * restarts, and then also after errors: nothing orders that start behind the services that it depends on.
 */
export const ON_FAILURE = "on-failure.trireme.dev/";

/** Prefix of a key that ends in a container's name. Its volumes in memory are emptied when it restarts. */
export const EMPTY_TMPFS = "empty-tmpfs.trireme.dev/";

/** Pod annotation: a DNS label that containers get in place of `spec.hostname`, which a StatefulSet overwrites. */
export const POD_HOSTNAME = "trireme.dev/hostname";

/** Whether a container that has exited by itself with this code is neither restarted nor ready. */
export function stopsAfter(pod: Pod, container: string, exitCode: number | undefined, restarts = 0): boolean {
  if (exitCode === undefined || exitCode < 0 || exitCode > 127 || (exitCode > 0 && restarts > 0)) return false;
  return pod.metadata.annotations?.[(exitCode === 0 ? ON_SUCCESS : ON_FAILURE) + container] === "stop";
}

export function onSuccessOf({ metadata }: Pod, container: string): "complete" | "stop" | undefined {
  const value = metadata.annotations?.[ON_SUCCESS + container];
  return value === "complete" || value === "stop" ? value : undefined;
}

/** Whether the status is that of a regular container that has completed under {@link ON_SUCCESS}. */
export function isContainerCompleted({ ready, state }: ContainerStatus): boolean {
  return ready === true && state?.terminated?.exitCode === 0;
}

/** Whether all containers of the pod have completed under {@link ON_SUCCESS}. */
export function isPodCompleted({ status }: Pod): boolean {
  const containers = status?.containerStatuses ?? [];
  return containers.length > 0 && containers.every(isContainerCompleted);
}
