import { isNodeReady } from "@trireme/api";
import { homeOf, isPinned } from "@trireme/contracts";
import type { ClaimNodes } from "@trireme/release";
import type { Informers } from "./informers.ts";

/** Returns the claims of a namespace whose volumes are on nodes that accept no new pod. A removed node counts as down. */
export function claimNodesIn(
  { claims, nodes, volumes }: Pick<Informers, "claims" | "nodes" | "volumes">,
  namespace: string,
): ClaimNodes {
  const lostClaims = new Map<string, string>();
  const cordonedClaims = new Map<string, string>();
  for (const { metadata, spec } of claims.list(namespace)) {
    const volume = volumes.get("", spec.volumeName ?? "");
    const home = volume !== undefined && isPinned(volume) ? homeOf(volume) : "";
    if (home === "") continue;
    const node = nodes.get("", home);
    if (node === undefined || !isNodeReady(node)) lostClaims.set(metadata.name, home);
    else if (node.spec?.unschedulable) cordonedClaims.set(metadata.name, home);
  }
  return { lostClaims, cordonedClaims };
}
