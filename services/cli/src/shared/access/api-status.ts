import { ENDPOINTSLICES, type EndpointSlice, NODES, type Node, internalIpv4, isNodeReady } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { formatTable } from "../table.ts";

/** The output of `tri status -o json` for a cluster that is not local. */
export interface ApiStatus {
  readonly apiAddress: string;
  readonly servers: readonly MachineStatus[];
  readonly nodes: readonly (MachineStatus & { readonly cordoned: boolean })[];
}

interface MachineStatus {
  readonly name: string;
  readonly address: string;
  readonly ready: boolean;
}

/** Reads the servers and nodes of a cluster from its API. */
export async function readApiStatus(client: ApiClient): Promise<ApiStatus> {
  const [{ endpoints }, { items }] = await Promise.all([
    client.resource<EndpointSlice>(ENDPOINTSLICES, "default").get("kubernetes"),
    client.resource<Node>(NODES).list(),
  ]);
  return {
    apiAddress: `https://${client.currentServer}`,
    servers: (endpoints ?? []).map(({ hostname, addresses: [address = ""], conditions }) => ({
      name: hostname ?? address,
      address,
      ready: conditions?.ready === true,
    })),
    nodes: items.map((node) => ({
      name: node.metadata.name,
      address: internalIpv4(node) ?? "",
      ready: isNodeReady(node),
      cordoned: node.spec?.unschedulable === true,
    })),
  };
}

/** Formats a status as the API address and a table. A server that runs pods has a row for each role. */
export function describeApiStatus({ apiAddress, servers, nodes }: ApiStatus): string {
  const stateOf = ({ ready }: MachineStatus): string => (ready ? "Ready" : "NotReady");
  const table = formatTable([
    ["NAME", "ROLE", "ADDRESS", "STATUS"],
    ...servers.map((it) => [it.name, "server", it.address, stateOf(it)]),
    ...nodes.map((it) => [it.name, "node", it.address, `${stateOf(it)}${it.cordoned ? ",SchedulingDisabled" : ""}`]),
  ]);
  return `api  ${apiAddress}\n\n${table}`;
}
