/** Decides whether the pod of a tenant gets a user namespace that it has not requested. */
import { type Pod, USER_NAMESPACES, podSecurityViolations } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { IDS_PER_POD, unmappedIdOf } from "@trireme/contracts";
import { mountOf } from "../../storage/volumes/quotas.ts";

/** The file systems with id-mapped mounts. */
const ID_MAPPED = ["btrfs", "ext4", "f2fs", "tmpfs", "xfs"];

/**
 * Returns whether a pod can run in a user namespace. `paths` are the real paths of its volumes. Each obstacle is one
 * that an administrator has provided: storage, a RuntimeClass, or access to the node. Throws Invalid for a
 * high id, with which any tenant could otherwise opt out. Pure.
 */
export function fitsUserNamespace(pod: Pod, paths: readonly string[], mountinfo: string): boolean {
  // A tenant can change the annotations of a pod after its admission.
  const violations = podSecurityViolations(
    { level: "baseline", version: "latest" },
    { annotations: {}, spec: pod.spec },
  );
  const hasDevices = [...pod.spec.containers, ...(pod.spec.initContainers ?? [])].some(
    (one) => one.volumeDevices?.length,
  );
  if (violations.length > 0 || hasDevices || pod.spec.runtimeClassName) return false;
  if (!paths.every((path) => ID_MAPPED.includes(mountOf(mountinfo, path)?.type ?? ""))) return false;
  const id = unmappedIdOf({ ...pod, status: {} });
  if (id === undefined) return true;
  const fix = `use an id below ${IDS_PER_POD}, or have an administrator remove ${USER_NAMESPACES} from the project`;
  throw new TriremeError("Invalid", `the pod's user namespace has no id ${id}; ${fix}`);
}
