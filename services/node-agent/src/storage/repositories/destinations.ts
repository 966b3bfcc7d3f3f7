import { type Node, internalIpv4, isNodeReady } from "@trireme/api";
import { backupNodeOf, isSavedVolume } from "@trireme/contracts";
import type { Holder } from "@trireme/machine";
import type { AgentInformers } from "../../cluster/informers.ts";
import type { SnapshotStoreOptions } from "./snapshot-store.ts";

/** Returns the options of a store that describe the nodes of the cluster, for the node `own`. */
export function destinationsOf(
  own: string,
  { nodes, volumes }: Pick<AgentInformers, "nodes" | "volumes">,
  connect: (name: string, host: string) => Holder,
): Pick<SnapshotStoreOptions, "holders" | "homesOf" | "unready"> {
  // The status of this node is out of date after its own reboot.
  const isReady = (node: Node): boolean => node.metadata.name === own || isNodeReady(node);
  return {
    holders: () =>
      nodes.list().flatMap((node) => {
        const host = internalIpv4(node);
        return host !== undefined && isReady(node) ? connect(node.metadata.name, host) : [];
      }),
    homesOf: ({ spec: { claimRef } }) =>
      volumes
        .list()
        .filter((one) => one.spec.claimRef?.namespace === claimRef?.namespace && isSavedVolume(one))
        .flatMap((one) => backupNodeOf(one) ?? []),
    unready: () => nodes.list().flatMap((node) => (isReady(node) ? [] : node.metadata.name)),
  };
}
