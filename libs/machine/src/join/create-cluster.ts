import { existsSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { readSharedFolder, writeSharedFolder } from "@trireme/pki";
import { writeHostFile } from "../files.ts";
import { recordStorePeers } from "../firewall/allow-list.ts";
import { type HostFile, firstServerFile, initialStore } from "../host-file.ts";
import { createServerIdentities, createSharedKeys } from "../identities/server-identities.ts";
import type { Machine, Ranges } from "../machine.ts";
import { type Programs, storeFlags } from "../processes/processes.ts";
import { runTool } from "../tool.ts";

/** Writes the files of a founding member's store, and syncs them. Idempotent. */
type StoreFounder = (host: Machine, file: HostFile) => Promise<unknown>;

export function storeFounder({ node, bundles }: Programs): StoreFounder {
  return (host, file) => runTool(node, [`${bundles}/state-store.mjs`, ...storeFlags(file, host), "--found"]);
}

/**
 * Creates a cluster with `host` as its first server. The stores of `others`, whose data directories must be on this
 * machine, are voting members from the start; these servers still need to join, so that the cluster records them.
 * Idempotent until the host file exists: keys and stores are kept.
 */
export async function createCluster(
  host: Machine,
  cluster: string,
  foundStore: StoreFounder,
  others: readonly Machine[] = [],
  ranges: Partial<Ranges> = {},
): Promise<HostFile> {
  // The commands that join a server again delete its host file, and its service may start before they are complete.
  if (existsSync(`${host.dir}/log/store.log`)) {
    const fix = "join it with --join and --token, or use an empty data directory";
    throw new TriremeError("Conflict", `${host.dir} has belonged to a cluster, and cannot found another: ${fix}`);
  }
  await createSharedKeys(host, cluster);
  const servers = [host, ...others].map(({ name, address }) => ({ name, address }));
  const store = initialStore(...servers);
  const fileOf = (server: Machine): HostFile => ({ ...firstServerFile(server, cluster), ...ranges, store });
  // Before the host files, which record that these stores exist.
  await Promise.all([host, ...others].map((server) => foundStore(server, fileOf(server))));
  // The founders need a quorum before the cluster can record them.
  const addresses = servers.map(({ address }) => address);
  recordStorePeers(host.dir, addresses);
  for (const other of others) {
    writeSharedFolder(`${other.dir}/pki`, readSharedFolder(`${host.dir}/pki`));
    recordStorePeers(other.dir, addresses);
    await initServer(other, { ...fileOf(other), servers, phase: "admitted" });
  }
  // Written last: once this host file exists, all members have their keys.
  return initServer(host, fileOf(host));
}

/** Issues a server's certificates and credentials using the shared keys, then writes `host.json`. */
export async function initServer(host: Machine, file: HostFile): Promise<HostFile> {
  await createServerIdentities(host, file);
  writeHostFile(host.dir, file);
  return file;
}
