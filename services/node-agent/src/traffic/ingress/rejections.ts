import { NODES, type Node, REJECTED_INGRESSES } from "@trireme/api";
import type { ApiClient } from "@trireme/client";

/** Keeps the annotation below 4 KiB. */
const MAX_UIDS = 100;

/** Lists the Ingresses that haproxy rejects in an annotation of the Node, for the health of their applications. */
export async function reportRejections(client: ApiClient, node: Node | undefined, uids: readonly string[]) {
  const text = uids.toSorted().slice(0, MAX_UIDS).join(",");
  if (node === undefined || text === (node.metadata.annotations?.[REJECTED_INGRESSES] ?? "")) return;
  const body = { metadata: { annotations: { [REJECTED_INGRESSES]: text || null } } };
  await client.resource(NODES).patch(node.metadata.name, { type: "merge", body });
}
