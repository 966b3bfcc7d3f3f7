import { CONTROLLERREVISIONS, type KubeObject, PODS, REPLICASETS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { MEMBER_KINDS, isAmong, isConverted, isVersion, memberSelector } from "@trireme/compose";
import { COMPOSE_MANAGER } from "@trireme/extensions";
import { ignoreNotFound } from "../access/access.ts";
import type { Target } from "../objects/resolve.ts";
import { ignoreForbidden } from "../objects/scope.ts";

export { COMPOSE_MANAGER };

export async function listMembers(client: ApiClient, name: string): Promise<Target[]> {
  const lists = MEMBER_KINDS.map(async (resource) => {
    const list = client.resource<KubeObject>(resource, name).list({ labelSelector: memberSelector(name) });
    return ((await ignoreForbidden(list))?.items ?? []).map((object) => ({ resource, object }));
  });
  return (await Promise.all(lists)).flat();
}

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
