import type { Deployment, KubeObject, PersistentVolumeClaim } from "@trireme/api";
import { type ProjectVersion, imageInfoOf, isPin } from "@trireme/compose";
import { VOLUME_ANNOTATIONS } from "@trireme/extensions";

const isWorkload = (object: KubeObject): object is Deployment =>
  (object as Partial<Deployment>).spec?.template?.spec !== undefined;

/**
 * Returns the target of a rollback with the claims that the `current` revision has for anonymous volumes and for each
 * VOLUME. Release 0.2.0 kept that data in the pod, so its revisions would start a database empty. Pure.
 */
export function withCurrentVolumes(target: ProjectVersion, current: ProjectVersion): ProjectVersion {
  const claims = current.objects.filter(({ kind }) => kind === "PersistentVolumeClaim");
  const objects = structuredClone(target.objects).map((one) => withCurrentClass(one, claims));
  const added = new Set<KubeObject>();
  for (const old of objects.filter(isWorkload)) {
    const now = current.objects.filter(isWorkload).find(({ metadata }) => metadata.name === old.metadata.name);
    const { containers = [], volumes = [] } = now?.spec.template.spec ?? {};
    for (const { name, volumeMounts = [] } of containers) {
      // A revision can have such a service beside inspected ones, if its release has skipped it.
      if (target.pins?.[name] !== undefined) continue;
      const pin = current.pins?.[name];
      const declared = pin !== undefined && isPin(pin) ? imageInfoOf(pin).volumes : [];
      for (const mount of volumeMounts) {
        const claimName = volumes.find((one) => one.name === mount.name)?.persistentVolumeClaim?.claimName;
        const claim = claims.find(({ metadata }) => metadata.name === claimName);
        const pod = old.spec.template.spec;
        const container = pod.containers.find((one) => one.name === name);
        if (claimName === undefined || claim === undefined || container === undefined) continue;
        const isAnonymous = claim.metadata.annotations?.[VOLUME_ANNOTATIONS.source]?.startsWith("anonymous:");
        if (!isAnonymous && !declared.includes(mount.mountPath)) continue;
        const replaced = container.volumeMounts?.find(({ mountPath }) => mountPath === mount.mountPath);
        if (pod.volumes?.some((one) => one.name === replaced?.name && !one.emptyDir)) continue;
        container.volumeMounts = [...(container.volumeMounts ?? []).filter((one) => one !== replaced), mount];
        const others = (pod.volumes ?? []).filter((one) => one.name !== mount.name);
        pod.volumes = [...others, { name: mount.name, persistentVolumeClaim: { claimName } }];
        // A rolling update would run two writers.
        if (old.kind === "Deployment") old.spec.strategy = { type: "Recreate" };
        if (!objects.some((one) => one.kind === claim.kind && one.metadata.name === claimName)) added.add(claim);
      }
    }
  }
  return { ...target, objects: [...added, ...objects] };
}

/** The class and the modes of a claim are immutable, and its volume may have moved since the revision. */
function withCurrentClass(object: KubeObject, claims: readonly KubeObject[]): KubeObject {
  const now = claims.find(({ kind, metadata }) => kind === object.kind && metadata.name === object.metadata.name);
  if (now?.metadata.annotations?.[VOLUME_ANNOTATIONS.source] === undefined) return object;
  const [old, { spec }] = [object as PersistentVolumeClaim, now as PersistentVolumeClaim];
  if (old.spec?.volumeName ?? spec?.volumeName) return object;
  return { ...old, spec: { ...spec, resources: old.spec?.resources } } as KubeObject;
}
