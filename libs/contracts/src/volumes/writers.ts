/** Two servers on one folder corrupt it, and lock files do not help, since each container has its own process ids. */
import {
  ANONYMOUS_VOLUMES,
  type Container,
  type Deployment,
  type KubeObject,
  type PodSpec,
  type StatefulSet,
  type VolumeMount,
  WRITERS,
} from "@trireme/api";
import { isComposeService } from "../compose/marker.ts";
import { isDatabaseImage } from "../images/databases.ts";

/** Returns the claims and host paths that these containers write, and that a second pod would share with them. */
export function writtenVolumes({ volumes = [] }: PodSpec, containers: readonly Container[]): string[] {
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts);
  return volumes
    .filter(({ name }) => mounts.some((mount) => mount.name === name && !mount.readOnly && !mount.subPathExpr))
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
