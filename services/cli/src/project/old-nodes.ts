import { type Deployment, type KubeObject, NODES, type Node, ULIMITS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { AGENT_LEVEL, DEVICES, HOST_IP, NAME_LABEL, NETWORKS, isLoopback } from "@trireme/extensions";
import { ignoreForbidden } from "../objects/scope.ts";
import type { Progress } from "../progress.ts";

/** Returns the keys of a project that release 0.2.0 accepts and ignores, such as "ulimits of db". Pure. */
function keysNeedingUpgrade(objects: readonly KubeObject[]): string[] {
  const keys = objects.flatMap((object) => {
    const { annotations = {}, labels, name } = object.metadata;
    const ofPod = Object.keys((object as Partial<Deployment>).spec?.template?.metadata?.annotations ?? {});
    const used = {
      ulimits: ofPod.some((key) => key.startsWith(ULIMITS)),
      devices: ofPod.some((key) => key.startsWith(DEVICES)),
      "shared networks": annotations[NETWORKS] !== undefined,
      "loopback ports": isLoopback(annotations[HOST_IP] ?? ""),
    };
    return Object.entries(used).flatMap(([key, isUsed]) => (isUsed ? `${key} of ${labels?.[NAME_LABEL] ?? name}` : []));
  });
  return [...new Set(keys)];
}

/** Warns if nodes would ignore a part of the project. */
export async function warnOfOldNodes(
  client: ApiClient,
  objects: readonly KubeObject[],
  progress: Progress,
): Promise<void> {
  const keys = keysNeedingUpgrade(objects);
  if (keys.length === 0) return;
  const nodes = (await ignoreForbidden(client.resource<Node>(NODES).list()))?.items ?? [];
  const old = nodes.flatMap(({ metadata }) => (metadata.annotations?.[AGENT_LEVEL] ? [] : metadata.name));
  if (old.length === 0) return;
  const subject = `the older release on ${old.join(", ")}`;
  progress.note(`warning: ${subject} ignores the ${keys.join(", ")}; run \`tri upgrade\`, then restart these services`);
}
