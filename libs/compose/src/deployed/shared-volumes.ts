/** In Docker, a volume's name is valid on the whole machine, whereas a claim belongs to one namespace. */
import {
  HOSTNAME_LABEL,
  type KubeObject,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  isPodTerminal,
  podSecurityPolicy,
} from "@trireme/api";
import { VOLUME_ANNOTATIONS, isDatabaseImage, writtenVolumes } from "@trireme/contracts";
import type { SharedVolume } from "../conversion.ts";

interface Cluster {
  readonly claims: readonly PersistentVolumeClaim[];
  readonly volumes: readonly PersistentVolume[];
  readonly pods: readonly Pod[];
  readonly namespaces: readonly KubeObject[];
  readonly defaults: Parameters<typeof podSecurityPolicy>[1];
}

/**
 * Returns the named volumes of the namespaces that admit privileged pods. A tenant can give a claim any name, and would
 * then receive the data of another project. The paths come from the PersistentVolumes.
 */
export function sharedVolumesOf({ claims, defaults, namespaces, pods, volumes }: Cluster): SharedVolume[] {
  const trusted = namespaces.flatMap(({ metadata: { labels, name } }) =>
    podSecurityPolicy(labels, defaults).policy.enforce.level === "privileged" ? name : [],
  );
  return claims.flatMap(({ metadata: { annotations = {}, deletionTimestamp, name, namespace = "", uid }, spec }) => {
    if (!trusted.includes(namespace)) return [];
    const [, kind, key = ""] = /^(volume|docker):(.+)$/.exec(annotations[VOLUME_ANNOTATIONS.source] ?? "") ?? [];
    const volume = volumes.find((one) => one.metadata.name === spec.volumeName && one.spec.claimRef?.uid === uid);
    const path = (volume?.spec.local ?? volume?.spec.hostPath)?.path;
    const node = volume?.metadata.labels?.[HOSTNAME_LABEL];
    if (kind === undefined || path === undefined || node === undefined || deletionTimestamp) return [];
    const hasDatabase = pods.some((pod) => {
      const servers = pod.spec.containers.filter(({ image }) => isDatabaseImage(image));
      return (
        pod.metadata.namespace === namespace && !isPodTerminal(pod) && writtenVolumes(pod.spec, servers).includes(name)
      );
    });
    return {
      project: namespace,
      claim: name,
      name: key,
      hasPrefix: kind === "volume",
      folder: { path, node },
      hasDatabase,
    };
  });
}
