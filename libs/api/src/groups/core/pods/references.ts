/** Finds the objects that a pod references, like the visitors in Kubernetes' `pkg/api/v1/pod`. */
import type { Container } from "./container-schema.ts";
import { containersOf } from "./containers.ts";
import type { Pod } from "./schema.ts";

export type ReferencedKind = "configmaps" | "secrets" | "persistentvolumeclaims" | "serviceaccounts";

export function referenceKey(kind: ReferencedKind, namespace: string, name: string): string {
  return `${kind}/${namespace}/${name}`;
}

/** Returns the {@link referenceKey}s of all objects that the pod references. */
export function referencesOf(pod: Pod): ReadonlySet<string> {
  const found = new Set<string>();
  const take = (kind: ReferencedKind, name: string | undefined): void => {
    if (name) found.add(referenceKey(kind, pod.metadata.namespace ?? "", name));
  };
  const { spec } = pod;
  take("serviceaccounts", spec.serviceAccountName);
  for (const { name } of spec.imagePullSecrets ?? []) take("secrets", name);
  for (const container of containersOf(pod)) visitContainer(container, take);
  for (const volume of spec.volumes ?? []) {
    take("configmaps", volume.configMap?.name);
    take("secrets", volume.secret?.secretName);
    take("persistentvolumeclaims", volume.persistentVolumeClaim?.claimName);
    if (volume.ephemeral !== undefined) take("persistentvolumeclaims", `${pod.metadata.name}-${volume.name}`);
    take("secrets", volume.csi?.nodePublishSecretRef?.name);
    for (const source of volume.projected?.sources ?? []) {
      take("configmaps", source.configMap?.name);
      take("secrets", source.secret?.name);
    }
  }
  return found;
}

function visitContainer(
  { env = [], envFrom = [] }: Pick<Container, "env" | "envFrom">,
  take: (kind: ReferencedKind, name: string | undefined) => void,
): void {
  for (const { valueFrom } of env) {
    take("configmaps", valueFrom?.configMapKeyRef?.name);
    take("secrets", valueFrom?.secretKeyRef?.name);
  }
  for (const { configMapRef, secretRef } of envFrom) {
    take("configmaps", configMapRef?.name);
    take("secrets", secretRef?.name);
  }
}
