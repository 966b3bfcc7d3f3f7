/** The cluster's context in the caller's kubeconfig. */
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { parseIpv4 } from "@trireme/api";
import { errorFrom, pollUntil } from "@trireme/base";
import { type Kubeconfig, SERVERS_EXTENSION, clusterOfContext, loadKubeconfig } from "@trireme/client";
import { PORTS, kubeconfigOf } from "@trireme/machine";
import { parse } from "yaml";
import { createAccess } from "../../shared/access/access.ts";
import { type ContextServer, SERVER_NAME, contextServers } from "../../shared/access/context-servers.ts";
import { mergeIntoFiles } from "../../shared/access/merge-kubeconfig.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import { OWN_CLUSTER } from "./actions.ts";
import { readSettings } from "./inventory.ts";
import { type Machine, type Member, destinationOf } from "./machines.ts";
import type { Session } from "./session.ts";

const PROBE_TIMEOUT_MS = 3_000;
/** A new virtual IP needs an election, and perhaps its hook. */
const VIRTUAL_IP_WAIT = { intervalMs: 500, timeoutMs: 20_000 };

type Credentials = Readonly<Record<"ca" | "cert" | "key", Buffer>>;

export function readKubeconfig({ kubeconfigFiles }: Session): Kubeconfig {
  return loadKubeconfig(kubeconfigFiles.filter(existsSync));
}

/** Returns the hash of a cluster's CA, as in the facts of its machines. */
export function caHashOf(config: Kubeconfig, cluster: string): string {
  const ca = Buffer.from(String(config.cluster.get(cluster)?.fields["certificate-authority-data"]), "base64");
  return createHash("sha256").update(ca).digest("hex");
}

/** Checks that the context of a new cluster does not replace that of a cluster on other machines. */
export function checkContext(session: Session, cluster: string, machines: readonly Machine[]): Problem[] {
  const config = readKubeconfig(session);
  const name = `trireme-${cluster}`;
  const entry = config.cluster.get(name);
  if (entry === undefined) return [];
  const caHash = caHashOf(config, name);
  const known = contextServers(config, name).map(({ ssh }) => ssh);
  if (machines.some(({ destination, facts }) => known.includes(destination) || facts.caHash === caHash)) return [];
  const fix = `use another --cluster-name or --kubeconfig; if that cluster is gone, delete "${name}" from the file`;
  return [{ id: "conflict", place: entry.file, message: `"${name}" is a cluster on other machines`, fix }];
}

/** Writes the context with new credentials and the current servers. Returns what the user needs to know about it. */
export async function writeContext(
  session: Session,
  server: Machine,
  cluster: string,
  members: readonly Member[],
  makeCurrent: boolean,
): Promise<string> {
  const name = `trireme-${cluster}`;
  const config = readKubeconfig(session);
  const previous = contextServers(config, name);
  const credentials = await exportCredentials(session, server);
  const routes = await Promise.all(
    members.filter(({ role }) => role === "server").map((one) => routeTo(session, one, credentials)),
  );
  // If other servers respond directly, one that did so before is only down.
  const isOpen = routes.some(({ tunnel }) => !tunnel);
  const servers = routes.map((route) =>
    route.tunnel && isOpen ? (previous.find(({ ssh }) => ssh === route.ssh) ?? route) : route,
  );
  // Keep an address that the user has set, such as that of a load balancer.
  const old = String(config.cluster.get(name)?.fields["server"] ?? "");
  const written =
    previous.length > 0
      ? (clusterOfContext(config, name).extensions.get(SERVERS_EXTENSION) as { shared?: string })
      : undefined;
  const isCustom =
    written !== undefined &&
    ![written.shared, ...previous.map(({ api }) => api)].some((api) => old === `https://${api}`);
  const shared = await sharedRoute(session, server, credentials);
  const url = isCustom ? old : `https://${shared ?? (routes.find(({ tunnel }) => !tunnel) ?? routes[0]!).api}`;
  const generated = JSON.parse(kubeconfigOf(cluster, url, credentials)) as { clusters: [{ cluster: object }] };
  const extensions = [{ name: SERVERS_EXTENSION, extension: { servers, shared } }];
  Object.assign(generated.clusters[0].cluster, { "tls-server-name": SERVER_NAME, extensions });
  if (!isOpen && shared === undefined) {
    const forward = `ssh -N -L 16443:${servers[0]!.api} ${servers[0]!.ssh}`;
    session.progress.note(`port ${PORTS.https} of the servers is not reachable from here, so tri connects through ssh`);
    session.progress.note(
      `for kubectl, open that port, or run \`${forward}\` and add --server https://127.0.0.1:16443`,
    );
  }
  const { file, current } = await mergeIntoFiles(session.kubeconfigFiles, name, JSON.stringify(generated), makeCurrent);
  const usage = current === name ? "It is the current context." : `Select it with --context ${name}.`;
  return `Wrote context "${name}" to ${file}. ${usage}`;
}

/** Takes only the certificates and the key, because other fields of a kubeconfig can run programs on this computer. */
async function exportCredentials({ connect }: Session, server: Machine): Promise<Credentials> {
  const exported = await connect(server.destination).run(`tri cluster kubeconfig --export ${OWN_CLUSTER}`);
  const { clusters, users } = parse(exported) as Record<string, [Record<string, Record<string, string>>]>;
  const fields = { ...clusters?.[0]["cluster"], ...users?.[0]["user"] };
  const read = (field: string): Buffer => Buffer.from(fields[`${field}-data`] ?? "", "base64");
  return { ca: read("certificate-authority"), cert: read("client-certificate"), key: read("client-key") };
}

/** Returns `host:port` of the API at the cluster's virtual IP, if it responds to this computer. */
async function sharedRoute(session: Session, server: Machine, credentials: Credentials): Promise<string | undefined> {
  const address = parseIpv4((await readSettings(session.connect(server.destination)))["network.virtual-ip"]);
  if (address === undefined) return undefined;
  const api = `${address}:${PORTS.https}`;
  if (await pollUntil(() => responds(api, credentials), VIRTUAL_IP_WAIT)) return api;
  session.progress.note(`warning: the virtual IP does not respond at ${api}, so the context uses a server's address`);
  session.progress.note("if your provider ignores ARP, the address needs --address-hook");
  return undefined;
}

/** Finds an address at which the server responds to this computer. */
async function routeTo({ connect }: Session, server: Member, credentials: Credentials): Promise<ContextServer> {
  const { name } = server;
  const ssh = destinationOf(server);
  const own = `${server.address}:${PORTS.https}`;
  const host = await connect(ssh).directHost();
  const candidates = [...new Set([host === undefined || host.includes(":") ? own : `${host}:${PORTS.https}`, own])];
  const probes = candidates.map((api) => ({ api, responds: responds(api, credentials) }));
  for (const probe of probes) if (await probe.responds) return { name, ssh, api: probe.api };
  return { name, ssh, api: own, tunnel: true };
}

async function responds(api: string, credentials: Credentials): Promise<boolean> {
  const { client } = createAccess([api], { ...credentials, serverName: SERVER_NAME });
  try {
    await client.raw("GET", "/livez", { timeoutMs: PROBE_TIMEOUT_MS });
    return true;
  } catch (thrown) {
    if (["Timeout", "ServiceUnavailable"].includes(errorFrom(thrown).code)) return false;
    throw thrown;
  } finally {
    client.close();
  }
}
