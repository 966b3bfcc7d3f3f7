import { isNodeReady } from "@trireme/api";
import { homeOf, isPinned } from "@trireme/contracts";
import type { Informers } from "./informers.ts";

/** Maps each claim of a namespace whose volume is on a node that is down, or was removed, to that node. */
export function lostClaimsIn(
  { claims, nodes, volumes }: Pick<Informers, "claims" | "nodes" | "volumes">,
  namespace: string,
): Map<string, string> {
  const lost = new Map<string, string>();
  for (const { metadata, spec } of claims.list(namespace)) {
    const volume = volumes.get("", spec.volumeName ?? "");
    const home = volume !== undefined && isPinned(volume) ? homeOf(volume) : "";
    const node = nodes.get("", home);
    if (home !== "" && (node === undefined || !isNodeReady(node))) lost.set(metadata.name, home);
  }
  return lost;
}
