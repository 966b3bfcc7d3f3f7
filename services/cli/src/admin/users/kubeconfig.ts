import { CONFIGMAPS, type ConfigMap, ENDPOINTSLICES, type EndpointSlice } from "@trireme/api";
import { SERVERS_EXTENSION } from "@trireme/client";
import { PORTS, readHostFile } from "@trireme/machine";
import type { Access } from "../../shared/access/access.ts";
import { SERVER_NAME } from "../../shared/access/context-servers.ts";
import { isSshDestination } from "../../shared/access/ssh-tunnel.ts";
import { virtualIpOfApi } from "../../shared/access/virtual-ip.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import type { User } from "./accounts.ts";

/** How a user's computer reaches and verifies the API. */
export interface Endpoint {
  /** `host:port`, the preferred one first. */
  readonly servers: readonly string[];
  readonly ca: string;
}

/** Returns the addresses of all servers. `dataDir` is that of this machine if it is a server. */
export async function readEndpoint(access: Access, dataDir: string | undefined): Promise<Endpoint> {
  const { client, servers: known = [] } = access;
  const ca =
    access.ca ??
    (await client.resource<ConfigMap>(CONFIGMAPS, "default").get("kube-root-ca.crt")).data?.["ca.crt"] ??
    "";
  if (localClusterOf(access) !== undefined) return { servers: [client.currentServer], ca };
  const { endpoints } = await client.resource<EndpointSlice>(ENDPOINTSLICES, "default").get("kubernetes");
  const internal = (endpoints ?? []).flatMap(({ addresses }) => addresses);
  const own = dataDir === undefined ? undefined : readHostFile(dataDir);
  const isServer = own !== undefined && internal.includes(own.address);
  const external = isServer ? [virtualIpOfApi(dataDir!, own) ?? [], own.externalAddress ?? []].flat() : [];
  const withPort = (host: string): string => `${host}:${PORTS.https}`;
  // The caller's loopback addresses are those of tunnels or of a load balancer on this machine.
  const remote = known.filter((address) => !/^(?:127\.|localhost:|\[?::1\]?:)/.test(address));
  return { servers: [...new Set([...external.map(withPort), ...remote, ...internal.map(withPort)])], ca };
}

/** Returns a self-contained kubeconfig whose context selects the user's project. Pure. */
export function userKubeconfig({ name: user, project }: User, token: string, { servers, ca }: Endpoint): object {
  const name = `trireme-${project}-${user}`;
  // The extension requires a destination for ssh, which is used only for tunnels.
  const listed = servers
    .map((api) => ({ name: api, ssh: api.replace(/:\d+$/, ""), api }))
    .filter(({ ssh }) => isSshDestination(ssh));
  const cluster = {
    server: `https://${servers[0]}`,
    "tls-server-name": SERVER_NAME,
    "certificate-authority-data": Buffer.from(ca).toString("base64"),
    ...(listed.length > 1 && { extensions: [{ name: SERVERS_EXTENSION, extension: { servers: listed } }] }),
  };
  return {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name, cluster }],
    users: [{ name, user: { token } }],
    contexts: [{ name, context: { cluster: name, user: name, namespace: project } }],
    "current-context": name,
  };
}
