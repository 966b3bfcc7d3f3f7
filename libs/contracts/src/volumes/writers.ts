/** Two servers on one folder corrupt it, and lock files do not help, since each container has its own process ids. */
import {
  ANONYMOUS_VOLUMES,
  type Container,
  type Deployment,
  type KubeObject,
  type Node,
  type PodSpec,
  SECOND_SERVERS,
  type StatefulSet,
  type VolumeMount,
  WRITERS,
} from "@trireme/api";
import { isComposeService } from "../compose/marker.ts";
import { isDatabaseImage } from "../images/databases.ts";

/** Returns the claims and host paths that these containers write, and that a second pod would share with them. */
export function writtenVolumes({ volumes = [] }: PodSpec, containers: readonly Container[]): string[] {
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts);
  const written = new Set(mounts.filter((one) => !one.readOnly && !one.subPathExpr).map(({ name }) => name));
  return volumes
    .filter(({ name }) => written.has(name))
    .flatMap(({ hostPath, persistentVolumeClaim: claim }) =>
      claim?.readOnly ? [] : (claim?.claimName ?? hostPath?.path ?? []),
    );
}

/** The places of settings, scripts and sockets, which a database may share although their mounts lack `:ro`. */
const SYSTEM_TARGET = /^\/(?:etc|run|tmp|usr\/share|var\/run|docker-entrypoint-initdb\.d)(?:\/|$)/;

/** Returns the mounts in which a container may keep the data of a common database. */
export function databaseMounts({ image, volumeMounts = [] }: Container): VolumeMount[] {
  if (!isDatabaseImage(image)) return [];
  return volumeMounts.filter(({ mountPath, readOnly }) => !readOnly && !SYSTEM_TARGET.test(mountPath));
}

/** Returns the claims and host paths in which a pod may keep the data of a common database. */
export function databaseVolumes(pod: PodSpec): string[] {
  const databases = pod.containers.map((one) => ({ ...one, volumeMounts: databaseMounts(one) }));
  return writtenVolumes(pod, databases);
}

/**
 * Returns the volumes that only one pod of a workload may write at a time. Without the annotation, these are the claims
 * of a common database, and of a compose service that stops before it starts.
 */
export function exclusiveVolumes(workload: KubeObject): string[] {
  const { template, volumeClaimTemplates = [] } = (workload as Partial<StatefulSet>).spec ?? {};
  const pod = template?.spec;
  const writers = workload.metadata.annotations?.[WRITERS];
  if (pod === undefined || writers === "many") return [];
  const annotations = template?.metadata?.annotations ?? {};
  if (writers === "one" || ANONYMOUS_VOLUMES in annotations) return writtenVolumes(pod, pod.containers);
  if (volumeClaimTemplates.length > 0) return [];
  const stopsFirst = workload.kind === "StatefulSet" || (workload as Deployment).spec.strategy?.type === "Recreate";
  const isConverted = isComposeService(workload);
  const owners = pod.containers.filter(({ image }) => (isConverted && stopsFirst) || isDatabaseImage(image));
  return writtenVolumes(pod, owners).filter((volume) => !volume.startsWith("/"));
}

/** A process of a node that runs on the folder of a database, outside of its pod. */
export interface SecondServer {
  /** The UID of the database's pod, and the name of the volume in it. */
  readonly pod: string;
  readonly volume: string;
  readonly pid: number;
  /** The short ID of the process's Docker container. */
  readonly container?: string | undefined;
  /** The UID of the process's pod. */
  readonly otherPod?: string | undefined;
}

/** The others are reported once these have ended. */
const MAX_SECOND_SERVERS = 50;

export function formatSecondServers(servers: readonly SecondServer[]): string {
  const entries = servers.map((one) => [one.pod, one.volume, one.pid, one.container, one.otherPod].join("/"));
  return entries.toSorted().slice(0, MAX_SECOND_SERVERS).join(",");
}

/** Drops malformed entries, since their text becomes part of a command. */
export function secondServersOn({ metadata }: Node): SecondServer[] {
  return (metadata.annotations?.[SECOND_SERVERS]?.split(",", MAX_SECOND_SERVERS) ?? []).flatMap((entry) => {
    const match = /^([\w-]+)\/([\w-]+)\/(\d{1,10})\/([0-9a-f]{12})?\/([\w-]+)?$/.exec(entry);
    if (match === null) return [];
    const [, pod = "", volume = "", pid, container, otherPod] = match;
    return { pod, volume, pid: Number(pid), container, otherPod };
  });
}
