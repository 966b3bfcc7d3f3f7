/** Two servers on one folder corrupt it, and lock files do not help, since each container has its own process ids. */
import {
  ANONYMOUS_VOLUMES,
  type Container,
  type Deployment,
  type KubeObject,
  type PodSpec,
  type StatefulSet,
  WARM_UP_SECONDS,
  WRITERS,
} from "@trireme/api";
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
  const isConverted = WARM_UP_SECONDS in annotations;
  const owners = pod.containers.filter(({ image }) => (isConverted && stopsFirst) || isDatabaseImage(image));
  return writtenVolumes(pod, owners).filter((volume) => !volume.startsWith("/"));
}
