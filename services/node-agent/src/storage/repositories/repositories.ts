import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import { PERSISTENTVOLUMECLAIMS } from "@trireme/api";
import { type Clock, TriremeError, VERSION, errorFrom } from "@trireme/base";
import { createApiClient, errorFromResponse } from "@trireme/client";
import {
  type ClusterSettings,
  type FindNamespace,
  OFF_SITE_PATH,
  type OffSiteAccess,
  REPOSITORY_PASSWORD_PATH,
  ownersOnNode,
} from "@trireme/contracts";
import { Holder, gatewayOf } from "@trireme/machine";
import { checkAgent } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import type { ClusterConnection } from "../../cluster/cluster-connection.ts";
import type { LiveConfig } from "../../cluster/live-config.ts";
import { type PeerIdentity, callerOf } from "../../cluster/peer-identity.ts";
import { destinationsOf } from "./destinations.ts";
import { HeldRepositories } from "./held-repositories.ts";
import { type OpenOffSite, SnapshotStore } from "./snapshot-store.ts";

/** A server may have to start its gateway first. */
const ACCESS_MS = 20_000;

interface RepositoriesOptions {
  readonly node: string;
  readonly dir: string;
  readonly cluster: ClusterConnection;
  readonly tls: PeerIdentity;
  readonly settings: Pick<LiveConfig<ClusterSettings>, "current" | "synced">;
  readonly hasRoom: (bytes: number) => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Logger;
}

export interface Repositories {
  readonly store: SnapshotStore;
  readonly held: HeldRepositories;
}

/** Connects the backups of this node's volumes, and those that it holds for other nodes, to the cluster. */
export function createRepositories(options: RepositoriesOptions): Repositories {
  const { client, events, informers } = options.cluster;
  const namespace: FindNamespace = (name) => informers.namespaces.get("", name);
  const held = new HeldRepositories({
    ...options,
    root: join(options.dir, "repositories"),
    callerOf({ socket }) {
      const { node } = callerOf(socket as TLSSocket, informers.nodes);
      return node === undefined ? "server" : ownersOnNode(node, informers.volumes.list(), namespace);
    },
  });
  const store = new SnapshotStore({
    ...options,
    ...destinationsOf(options.node, informers, (name, host) => {
      const { ca, cert, key } = options.tls;
      return new Holder(name, { host, ca, cert, key, checkServerIdentity: (...peer) => checkAgent(name, ...peer) });
    }),
    namespace,
    settings: () => options.settings.current,
    synced: () =>
      Promise.all([options.settings, options.tls, informers.nodes, informers.namespaces].map(({ synced }) => synced)),
    gateways: gatewaysOf(options),
    cacheDir: join(options.dir, "restic"),
    async passwordOf(path) {
      const { body, status } = await client.raw("GET", `${REPOSITORY_PASSWORD_PATH}?path=${path}`);
      if (status !== 200) throw errorFromResponse(status, body);
      return (JSON.parse(body.toString()) as { password: string }).password;
    },
    warn({ spec: { claimRef } }, message) {
      const { version: apiVersion, kind } = PERSISTENTVOLUMECLAIMS;
      events.warning({ apiVersion, kind, metadata: { name: "", ...claimRef } }, "RepositoryUnavailable", message);
    },
  });
  return { held, store };
}

/** Returns the servers. The one that has failed last comes last, so that a dead one delays only one backup. */
function gatewaysOf({ clock, cluster: { servers, tls } }: RepositoriesOptions): () => OpenOffSite[] {
  const failedAt = new Map<string, number>();
  const open =
    (server: string): OpenOffSite =>
    async (claim, options) => {
      const { hostname } = new URL(`https://${server}`);
      const client = createApiClient({ servers: [server], tls, userAgent: `node-agent/${VERSION}` });
      try {
        const { body, status } = await client.raw("POST", `${OFF_SITE_PATH}?claim=${claim}`, { timeoutMs: ACCESS_MS });
        if (status !== 200) throw errorFromResponse(status, body);
        return gatewayOf(hostname, tls, JSON.parse(body.toString()) as OffSiteAccess, options);
      } catch (cause) {
        failedAt.set(server, clock.monotonic());
        const { code, message } = errorFrom(cause);
        throw new TriremeError(code, `server ${hostname}: ${message}`, { cause, reason: "RepositoryUnusable" });
      } finally {
        client.close();
      }
    };
  return () => servers.apiServers.toSorted((a, b) => (failedAt.get(a) ?? 0) - (failedAt.get(b) ?? 0)).map(open);
}
