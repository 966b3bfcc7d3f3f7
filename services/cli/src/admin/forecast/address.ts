/** What `tri status` says about the address of a cluster's sites. */
import { CONFIGMAPS, type ConfigMap, NODES, type Node, SERVICES, type Service, isNodeReady } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import {
  type ClusterSettings,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  electsHolder,
  holderConditionOf,
} from "@trireme/contracts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";

/** Returns "" if the caller may not read the cluster. */
export async function readAddressLine(client: ApiClient): Promise<string> {
  const read = await ignoreForbidden(
    Promise.all([
      client.resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace).get(SETTINGS_CONFIGMAP.name),
      client.resource<Node>(NODES).list(),
      client.resource<Service>(SERVICES).list(),
    ]),
  );
  return read ? addressLine(clusterSettings(read[0].data), read[1].items, read[2].items) : "";
}

/** Names the holder of the cluster's address, or warns that no address moves. One machine needs no warning. Pure. */
export function addressLine(settings: ClusterSettings, nodes: readonly Node[], services: readonly Service[]): string {
  if (electsHolder(settings)) {
    // A lost node keeps its last condition.
    const holders = nodes.filter((node) => isNodeReady(node) && holderConditionOf(node)?.status === "True");
    const names = holders.map(({ metadata }) => metadata.name).join(" and ");
    return (
      names &&
      `${names} ${holders.length > 1 ? "hold" : "holds"} the address ${settings["network.virtual-ip"] || "that the hook moves"}.`
    );
  }
  const hasSites = services.some(({ spec }) => spec.type === "LoadBalancer" && !spec.loadBalancerClass);
  const isBalanced = settings["services.load-balancer"] !== "nodes" || settings["ingress.trusted-proxies"].length > 0;
  if (!hasSites || isBalanced || nodes.length < 2) return "";
  return "warning: each address of your sites depends on one machine; see `tri cluster set network.virtual-ip`";
}
