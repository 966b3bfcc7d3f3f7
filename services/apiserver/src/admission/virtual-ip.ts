import {
  CONFIGMAPS,
  type ConfigMap,
  HOST_LABEL,
  NODES,
  type Node,
  type Resource,
  invalidObject,
  ipv4Number,
  parseIpv4,
} from "@trireme/api";
import { addressesOfNode, clusterSettings, isInPool, isSettingsConfigMap } from "@trireme/contracts";
import type { ClusterReads } from "../registry/admission.ts";
import { type Block, formatBlock } from "../registry/allocation/ipv4.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";

/** Rejects a virtual IP whose holder would take the traffic of something else. `ranges` are those of pods and Services. */
export function virtualIp(ranges: readonly Block[]): AdmissionPlugin {
  return {
    name: "VirtualIP",
    appliesTo: ({ resource, object }) => isCore(resource, "configmaps") && isSettingsConfigMap(object),
    validate({ resource, object, old, cluster }) {
      const name = object.metadata.name!;
      const next = clusterSettings((object as ConfigMap).data);
      const before = clusterSettings((old as ConfigMap | undefined)?.data);
      const address = next["network.virtual-ip"];
      const problem = isInPool(next["services.load-balancer"], address)
        ? "is in the pool of services.load-balancer"
        : address !== before["network.virtual-ip"] && conflictOf(address, ranges, cluster);
      if (!problem) return [];
      const message = `Invalid value: "${address}": ${problem}`;
      throw invalidObject(resource, name, [
        { field: "data[network.virtual-ip]", reason: "FieldValueInvalid", message },
      ]);
    },
  };
}

function conflictOf(address: string, ranges: readonly Block[], cluster: ClusterReads): string | undefined {
  const ip = parseIpv4(address);
  if (ip === undefined) return undefined;
  const range = ranges.find(({ first, size }) => ipv4Number(ip) >= first && ipv4Number(ip) < first + size);
  if (range !== undefined) return `is in the cluster's range ${formatBlock(range)}`;
  const hosts = [...cluster.list(CONFIGMAPS as Resource, "kube-system")] as ConfigMap[];
  const isTaken =
    hosts.some(({ data, metadata }) => metadata.labels?.[HOST_LABEL] !== undefined && data?.["address"] === address) ||
    ([...cluster.list(NODES as Resource)] as Node[]).flatMap(addressesOfNode).includes(address);
  return isTaken ? "is the address of a server or node" : undefined;
}
