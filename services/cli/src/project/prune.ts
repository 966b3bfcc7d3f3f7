import { type KubeObject, MEMBER_KINDS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { memberSelector } from "@trireme/compose";
import { COMPOSE_MANAGER } from "@trireme/extensions";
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
