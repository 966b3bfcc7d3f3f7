import {
  CONFIGMAPS,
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
  SECRETS,
  SERVICES,
  STATEFULSETS,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { cliError } from "../errors/problem.ts";
import type { ResourceType, Target } from "../objects/resolve.ts";
import { ignoreForbidden } from "../objects/scope.ts";
import { SECRET_LABEL } from "./secrets.ts";

/** The field manager of converted objects. It distinguishes them from others with the labels of the application. */
export const COMPOSE_MANAGER = "tri-compose";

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

/** Returns the members that came from the compose file and have since been removed from it. */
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
  return members.filter((one) => isConverted(one) && !isAmong(one, desired) && !isInactive(one) && !isReferenced(one));
}

/** Throws if the claim of a bind mount that is still in use would be pruned. Adding a local file can cause this. */
export function checkBindsKeepClaims(orphans: readonly Target[], writableBinds: ReadonlyMap<string, string>): void {
  for (const { object } of orphans.filter(isVolume)) {
    const { name } = object.metadata;
    const place = writableBinds.get(name);
    if (place === undefined) continue;
    throw cliError("conflict", `the local files in ${place} would replace the data in volume ${name}`, {
      place,
      fix: "empty the local folder to keep using the volume, or add :ro to use the local files",
    });
  }
}

export function isConverted({ object }: Target): boolean {
  return (object.metadata.managedFields ?? []).some(({ manager }) => manager === COMPOSE_MANAGER);
}

export function isAmong({ resource, object }: Target, objects: readonly KubeObject[]): boolean {
  return objects.some(({ kind, metadata }) => kind === resource.kind && metadata.name === object.metadata.name);
}

export function isVolume({ resource }: Target): boolean {
  return resource.kind === "PersistentVolumeClaim";
}
