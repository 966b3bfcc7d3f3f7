import type { Deployment, KubeObject, PodSpec, Service } from "@trireme/api";
import type { Change } from "../manifests/apply.ts";
import { podSpecOf } from "../volumes/mounts.ts";

/** The changes of a release, in the order in which they are applied. */
export interface Stages {
  readonly namespaces: readonly Change[];
  /** The new claims, which are filled before their pods start. */
  readonly claims: readonly Change[];
  readonly rollout: readonly Change[];
  /** Removed services keep running until the release is good, so that a failure leaves them untouched. */
  readonly cleanup: readonly Change[];
}

/** Splits the changes of a release. Without a wait for the services, nothing is postponed. Pure. */
export function stagesOf(changes: readonly Change[], waits: boolean): Stages {
  const ofKind = (kind: string): Change[] => changes.filter(({ manifest }) => manifest.resource.kind === kind);
  const namespaces = ofKind("Namespace");
  const claims = ofKind("PersistentVolumeClaim").filter(({ result }) => result === "created");
  const cleanup = waits ? lateDeletions(changes) : [];
  const others = new Set([...namespaces, ...claims, ...cleanup]);
  return { namespaces, claims, rollout: changes.filter((one) => !others.has(one)), cleanup };
}

/** Returns the deletions that can wait until a release has succeeded. The others make room for its objects. Pure. */
function lateDeletions(changes: readonly Change[]): Change[] {
  const arriving = changes.flatMap(({ manifest, result }) =>
    result === "deleted" || result === "unchanged" ? [] : manifest.object,
  );
  return changes.filter(
    ({ manifest, result }) => result === "deleted" && !arriving.some((other) => conflicts(manifest.object, other)),
  );
}

function conflicts(leaving: KubeObject, arriving: KubeObject): boolean {
  if (leaving.kind === "NetworkPolicy" || leaving.kind === "HorizontalPodAutoscaler") return true;
  if (isEntrance(leaving)) return isEntrance(arriving) || usesNode(podSpecOf(arriving));
  const [old, next] = [podSpecOf(leaving), podSpecOf(arriving)];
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
