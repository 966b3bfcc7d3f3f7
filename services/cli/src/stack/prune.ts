import {
  COMPOSE_MANAGER,
  CONFIGMAPS,
  CONTROLLERREVISIONS,
  DAEMONSETS,
  DEPLOYMENTS,
  HORIZONTALPODAUTOSCALERS,
  INGRESSES,
  JOBS,
  type KubeObject,
  NAME_LABEL,
  NETWORKPOLICIES,
  PART_OF_LABEL,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  REPLICASETS,
  SECRETS,
  SERVICES,
  STATEFULSETS,
  VERSION_OF,
  VOLUME_ANNOTATIONS,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ignoreNotFound } from "../access/access.ts";
import type { ResourceType, Target } from "../objects/resolve.ts";
import { ignoreForbidden } from "../objects/scope.ts";
import { claimsOf, podSpecOf } from "../volumes/mounts.ts";
import { SECRET_LABEL } from "./secrets.ts";

export { COMPOSE_MANAGER };

/** The namespaced kinds that a conversion produces, in the order of deletion. */
export const MEMBER_KINDS: readonly ResourceType[] = [
  INGRESSES,
  HORIZONTALPODAUTOSCALERS,
  DEPLOYMENTS,
  STATEFULSETS,
  DAEMONSETS,
  JOBS,
  SERVICES,
  NETWORKPOLICIES,
  CONFIGMAPS,
  SECRETS,
  PERSISTENTVOLUMECLAIMS,
];

/** Lists the objects with the label of an application, except for Secrets that `tri secret set` has taken over. */
export async function listMembers(client: ApiClient, name: string): Promise<Target[]> {
  const lists = MEMBER_KINDS.map(async (resource) => {
    const list = client
      .resource<KubeObject>(resource, name)
      .list({ labelSelector: `${PART_OF_LABEL}=${name},!${SECRET_LABEL}` });
    return ((await ignoreForbidden(list))?.items ?? []).map((object) => ({ resource, object }));
  });
  return (await Promise.all(lists)).flat();
}

/** Returns the members that came from the compose file and have since been removed from it. See also {@link pruneVersions}. */
export function orphansOf(
  members: readonly Target[],
  desired: readonly KubeObject[],
  inactive: readonly string[],
): Target[] {
  const isInactive = ({ object }: Target): boolean => inactive.includes(object.metadata.labels?.[NAME_LABEL] ?? "");
  // Volumes, configs and secrets belong to no service. Keep them while an inactive service refers to them.
  const references = JSON.stringify(members.filter(isInactive).map(({ object }) => Reflect.get(object, "spec")));
  const isReferenced = ({ object: { metadata } }: Target): boolean =>
    metadata.labels?.[NAME_LABEL] === undefined && references.includes(JSON.stringify(metadata.name));
  const isWanted = (one: Target): boolean => isAmong(one, desired) || isExternalVolume(one, desired);
  return members.filter(
    (one) => isConverted(one) && !isWanted(one) && !isInactive(one) && !isReferenced(one) && !isVersion(one),
  );
}

/** Whether the objects mount a claim without defining it. The project may have created it before it became external. */
export function isExternalVolume(one: Target, objects: readonly KubeObject[]): boolean {
  const mounted = objects.flatMap((object) => claimsOf(podSpecOf(object)));
  return isVolume(one) && mounted.includes(one.object.metadata.name) && !isAmong(one, objects);
}

const isVersion = ({ object }: Target): boolean => object.metadata.annotations?.[VERSION_OF] !== undefined;

/** Deletes the versions of mounted files that no pod uses, and that no workload can return to. */
export async function pruneVersions(client: ApiClient, name: string, desired: readonly KubeObject[]): Promise<void> {
  const members = await listMembers(client, name);
  const old = members.filter((one) => isVersion(one) && isConverted(one) && !isAmong(one, desired));
  if (old.length === 0) return;
  const lists = [PODS, REPLICASETS, CONTROLLERREVISIONS].map((resource) =>
    ignoreForbidden(client.resource<KubeObject>(resource, name).list()),
  );
  const specs = members.map(({ object }): unknown => Reflect.get(object, "spec"));
  const references = JSON.stringify([specs, await Promise.all(lists)]);
  for (const { object, resource } of old) {
    if (references.includes(JSON.stringify(object.metadata.name))) continue;
    await ignoreNotFound(client.resource<KubeObject>(resource, name).delete(object.metadata.name));
  }
}

export function isConverted({ object }: Target): boolean {
  // A StatefulSet creates the claims of the replicas that `scale` adds.
  if (object.metadata.annotations?.[VOLUME_ANNOTATIONS.source] !== undefined) return true;
  return (object.metadata.managedFields ?? []).some(({ manager }) => manager === COMPOSE_MANAGER);
}

export function isAmong({ resource, object }: Target, objects: readonly KubeObject[]): boolean {
  return objects.some(({ kind, metadata }) => kind === resource.kind && metadata.name === object.metadata.name);
}

export function isVolume({ resource }: Target): boolean {
  return resource.kind === "PersistentVolumeClaim";
}
