import type { Deployment, KubeObject, PodSpec, Service } from "@trireme/api";
import type { Change } from "../manifests/apply.ts";

/** Returns the deletions that can wait until a release has succeeded. The others make room for its objects. Pure. */
export function lateDeletions(changes: readonly Change[]): Change[] {
  const arriving = changes.flatMap(({ manifest, result }) =>
    result === "deleted" || result === "unchanged" ? [] : manifest.object,
  );
  return changes.filter(
    ({ manifest, result }) => result === "deleted" && !arriving.some((other) => conflicts(manifest.object, other)),
  );
}

function conflicts(leaving: KubeObject, arriving: KubeObject): boolean {
  if (leaving.kind === "NetworkPolicy" || leaving.kind === "HorizontalPodAutoscaler") return true;
  if (isEntrance(leaving)) return isEntrance(arriving) || usesNode(podOf(arriving));
  const [old, next] = [podOf(leaving), podOf(arriving)];
  if (old === undefined) return false;
  if (usesNode(old) && (usesNode(next) || isEntrance(arriving))) return true;
  if (next === undefined) return false;
  // A service that changes its kind overlaps with itself only if its updates do.
  if (leaving.metadata.name === arriving.metadata.name) return !startsFirst(arriving);
  // A renamed database must stop before its successor opens the same volume.
  return writtenBy(old).some((store) => writtenBy(next).includes(store));
}

/** Whether the object claims a port of the nodes or a host name. */
function isEntrance(object: KubeObject): boolean {
  if (object.kind !== "Service") return object.kind === "Ingress";
  const { type = "ClusterIP", externalIPs = [] } = (object as Service).spec;
  return type !== "ClusterIP" || externalIPs.length > 0;
}

const podOf = (object: KubeObject): PodSpec | undefined => (object as Partial<Deployment>).spec?.template?.spec;

function usesNode(pod: PodSpec | undefined): boolean {
  const ports = (pod?.containers ?? []).flatMap((container) => container.ports ?? []);
  return pod?.hostNetwork === true || ports.some(({ hostPort }) => hostPort !== undefined);
}

export function startsFirst(workload: KubeObject): boolean {
  const { type, rollingUpdate } = (workload as Deployment).spec.strategy ?? {};
  return workload.kind === "Deployment" && type !== "Recreate" && rollingUpdate?.maxSurge !== 0;
}

/** Returns the claims and the folders of the node that a pod's containers can write. */
export function writtenBy({ containers, volumes = [] }: PodSpec): string[] {
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts.filter(({ readOnly }) => !readOnly));
  return volumes
    .filter((volume) => mounts.some(({ name }) => name === volume.name))
    .flatMap(({ hostPath, persistentVolumeClaim }) => persistentVolumeClaim?.claimName ?? hostPath?.path ?? []);
}
