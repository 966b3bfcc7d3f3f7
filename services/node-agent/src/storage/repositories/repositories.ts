import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import { type Node, PERSISTENTVOLUMECLAIMS, internalIpv4, isNodeReady } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { errorFromResponse } from "@trireme/client";
import {
  type ClusterSettings,
  type FindNamespace,
  REPOSITORY_PASSWORD_PATH,
  backupNodeOf,
  isSavedVolume,
  ownersOnNode,
} from "@trireme/extensions";
import { Holder } from "@trireme/machine";
import { checkAgent } from "@trireme/pki";
import type { Logger, ServingTls } from "@trireme/telemetry";
import type { ClusterConnection } from "../../cluster/cluster-connection.ts";
import { ApiConfigSource } from "../../cluster/config-source.ts";
import type { LiveConfig } from "../../cluster/live-config.ts";
import { callerOf } from "../../cluster/peer-identity.ts";
import { HeldRepositories } from "./held-repositories.ts";
import { SnapshotStore } from "./snapshot-store.ts";

interface RepositoriesOptions {
  readonly node: string;
  readonly dir: string;
  readonly cluster: ClusterConnection;
  readonly tls: ServingTls;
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
  // The status of this node is out of date after its own reboot.
  const isReady = (node: Node): boolean => node.metadata.name === options.node || isNodeReady(node);
  const store = new SnapshotStore({
    ...options,
    namespace,
    settings: () => options.settings.current,
    synced: () => Promise.all([options.settings.synced, informers.nodes.synced, informers.namespaces.synced]),
    config: new ApiConfigSource(client),
    cacheDir: join(options.dir, "restic"),
    holders: () =>
      informers.nodes.list().flatMap((node) => {
        const [{ name }, host, { ca, cert, key }] = [node.metadata, internalIpv4(node), options.tls];
        if (host === undefined || !isReady(node)) return [];
        return new Holder(name, { host, ca, cert, key, checkServerIdentity: (...peer) => checkAgent(name, ...peer) });
      }),
    homesOf: ({ spec: { claimRef } }) =>
      informers.volumes
        .list()
        .filter((one) => one.spec.claimRef?.namespace === claimRef?.namespace && isSavedVolume(one))
        .flatMap((one) => backupNodeOf(one) ?? []),
    unready: () => informers.nodes.list().flatMap((node) => (isReady(node) ? [] : node.metadata.name)),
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
