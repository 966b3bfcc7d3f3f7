import { type Kubeconfig, SERVERS_EXTENSION, clusterOfContext } from "@trireme/client";
import { cliError } from "../errors/problem.ts";
import { isSshDestination, openTunnel } from "./ssh-tunnel.ts";

/** A name in the certificate of every apiserver, so that any address of a server can be used. */
export const SERVER_NAME = "kubernetes";

/** How this computer reaches a server. */
export interface ContextServer {
  readonly name: string;
  /** The destination for ssh. */
  readonly ssh: string;
  /** `host:port` of the API. */
  readonly api: string;
  /** Set if `api` is reachable only through ssh. */
  readonly tunnel?: true;
}

/** Returns the servers that `tri cluster` has listed for a context, if any. */
export function contextServers(config: Kubeconfig, context: string): readonly ContextServer[] {
  const { name, extensions } = clusterOfContext(config, context);
  const { servers = [] } = (extensions.get(SERVERS_EXTENSION) ?? {}) as { servers?: ContextServer[] };
  if (Array.isArray(servers) && servers.every((one) => typeof one?.api === "string" && isSshDestination(one.ssh ?? "")))
    return servers;
  throw cliError("invalid-kubeconfig", `cluster "${name}" has an invalid extension ${SERVERS_EXTENSION}`, {
    place: config.cluster.get(name)?.file,
    fix: "delete the extension",
  });
}

/** Returns the addresses to try, in order: the context's own, the other servers, then tunnels. */
export async function failoverAddresses(own: string, servers: readonly ContextServer[]): Promise<string[]> {
  const tunnelled = servers.filter(({ tunnel }) => tunnel);
  const direct = new Set([own, ...servers.map(({ api }) => api)]);
  for (const { api } of tunnelled) direct.delete(api);
  return [...direct, ...(await Promise.all(tunnelled.map(({ ssh, api }) => openTunnel(ssh, api))))];
}
