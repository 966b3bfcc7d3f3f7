/** What a release deletes, and when. */
import {
  type Deployment,
  type Ingress,
  type KubeObject,
  type PodSpec,
  type ProjectSpec,
  type Service,
  podSpecOf,
} from "@trireme/api";
import { type Member, type ProjectVersion, isConverted, orphansOf, usedBy } from "@trireme/compose";
import {
  INGRESS_BINDINGS,
  MOVE_STATE,
  VOLUME_ANNOTATIONS,
  hostsOf,
  restrictionsOf,
  startsFirst,
} from "@trireme/contracts";
import { ownerOf, selectedObjects, serviceNames } from "./selection.ts";

export const asMember = (object: KubeObject): Member => ({ resource: { kind: object.kind ?? "" }, object });

export const isClaim = ({ kind }: KubeObject): boolean => kind === "PersistentVolumeClaim";

/** Returns the members that have left a version. They include claims, whose deletion needs a request of its own. */
export function leavingMembers(
  members: readonly KubeObject[],
  { objects, inactive, declared = serviceNames(objects) }: ProjectVersion,
  { skipServices = [], removeOrphans }: Pick<ProjectSpec, "skipServices" | "removeOrphans">,
): KubeObject[] {
  const undeclared = removeOrphans ? [] : serviceNames(members).filter((name) => !declared.includes(name));
  const orphans = orphansOf(members.map(asMember), selectedObjects(objects, skipServices), [
    ...inactive,
    ...skipServices,
    ...undeclared,
  ]);
  // A volume, config or secret may belong to a service that is not applied.
  const isPartial = skipServices.some((name) => declared.includes(name));
  return orphans.flatMap(({ object }) => (isPartial && ownerOf(object) === undefined ? [] : object));
}

/**
 * Returns the members that `spec.remove` deletes, and the anonymous volumes that it keeps. As in Docker, those are not
 * mounted again. The claims of a move are not among them, since the project may return to their data.
 */
export function removalOf(members: readonly KubeObject[], { skipServices = [], deleteVolumes = [] }: ProjectSpec) {
  const spared = usedBy(members, (name) => skipServices.includes(name));
  const { removed = [], kept = [] } = Object.groupBy(
    members.filter((one) => !spared.includes(one)),
    (object) =>
      (isClaim(object) ? deleteVolumes.includes(object.metadata.uid!) : isConverted({ object })) ? "removed" : "kept",
  );
  return { removed, anonymous: kept.filter((one) => isClaim(one) && isAnonymous(one) && !isMoving(one)) };
}

const isAnonymous = ({ metadata }: KubeObject): boolean =>
  metadata.annotations?.[VOLUME_ANNOTATIONS.source]?.startsWith("anonymous:") === true;

const isMoving = ({ metadata }: KubeObject): boolean => metadata.annotations?.[MOVE_STATE] !== undefined;

/**
 * Whether `leaving` must be deleted before `arriving` is applied. Otherwise it stays until the release succeeds.
 * `workloads` has the names of all workloads that arrive; see {@link workloadNames}.
 */
export function conflicts(leaving: KubeObject, arriving: KubeObject, workloads?: ReadonlySet<string>): boolean {
  // A removed service keeps its NetworkPolicy until its pods have stopped.
  if (leaving.kind === "NetworkPolicy") return ownerOf(leaving) === undefined || ownerOf(leaving) === ownerOf(arriving);
  if (leaving.kind === "HorizontalPodAutoscaler") return true;
  if (isEntrance(leaving)) return isEntrance(arriving) ? mayCollide(leaving, arriving) : usesNode(podSpecOf(arriving));
  const old = podSpecOf(leaving);
  const next = podSpecOf(arriving);
  if (old === undefined) return false;
  if (usesNode(old) && (usesNode(next) || isEntrance(arriving))) return true;
  if (next === undefined) return false;
  // If a service changes its kind, the old and new workloads may overlap only with the order `start-first`.
  // A Job has never run beside its successor.
  if (leaving.metadata.name === arriving.metadata.name) return leaving.kind === "Job" || !startsFirst(arriving);
  // A renamed database must stop before its successor opens the same volume.
  const stores = new Set(writtenBy(next));
  if (!writtenBy(old).some((store) => stores.has(store))) return false;
  return workloads?.has(leaving.metadata.name) !== true;
}

export function workloadNames(objects: readonly KubeObject[]): Set<string> {
  return new Set(objects.filter((one) => podSpecOf(one)).map(({ metadata }) => metadata.name));
}

/** Whether the object claims a port of the nodes or a host name. */
export function isEntrance(object: KubeObject): boolean {
  if (object.kind !== "Service") return object.kind === "Ingress";
  const { type = "ClusterIP", externalIPs = [] } = (object as Service).spec;
  return type === "NodePort" || type === "LoadBalancer" || externalIPs.length > 0;
}

/** Whether two entrances need the same port or host, or the old one might lead around a restriction of the new one. */
function mayCollide(leaving: KubeObject, arriving: KubeObject): boolean {
  if (restrictionsOf(arriving.metadata.annotations).length > 0) return true;
  const areHosts = leaving.kind === "Ingress" && arriving.kind === "Ingress";
  const addressesOf = (object: KubeObject): (string | number)[] => {
    if (object.kind === "Ingress")
      return areHosts ? hostsOf(object as Ingress) : INGRESS_BINDINGS.map(({ port }) => port);
    return ((object as Service).spec.ports ?? []).flatMap(({ nodePort, port }) => (nodePort ? [port, nodePort] : port));
  };
  const wanted = new Set(addressesOf(arriving));
  return addressesOf(leaving).some((address) => wanted.has(address));
}

export function usesNode(pod: PodSpec | undefined): boolean {
  const ports = (pod?.containers ?? []).flatMap((container) => container.ports ?? []);
  return pod?.hostNetwork === true || ports.some(({ hostPort }) => hostPort !== undefined);
}

/** Whether old pods of a Deployment serve until new ones are ready. An autoscaled one has no `replicas` in its file. */
export function keepsOldPods(workload: KubeObject): boolean {
  if (startsFirst(workload)) return true;
  const { replicas = Infinity, strategy } = (workload as Deployment).spec;
  if (workload.kind !== "Deployment" || strategy?.type === "Recreate") return false;
  const step = strategy?.rollingUpdate?.maxUnavailable ?? "25%";
  // A percentage is rounded down, but to at least one pod.
  return typeof step === "number" ? step < replicas : Number.parseInt(step) < 100 && replicas > 1;
}

/** Returns the claims and the folders of the node that a pod's containers can write. */
export function writtenBy({ containers, volumes = [] }: PodSpec): string[] {
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts.filter(({ readOnly }) => !readOnly));
  const names = new Set(mounts.map(({ name }) => name));
  return volumes
    .filter(({ name }) => names.has(name))
    .flatMap(({ hostPath, persistentVolumeClaim }) => persistentVolumeClaim?.claimName ?? hostPath?.path ?? []);
}
