import { readSharedFolder, writeSharedFolder } from "@trireme/pki";
import { writeHostFile } from "../files.ts";
import { type HostFile, firstServerFile, initialStore } from "../host-file.ts";
import { createServerIdentities, createSharedKeys } from "../identities/server-identities.ts";
import type { Machine, Ranges } from "../machine.ts";

/**
 * Creates a cluster with `host` as its first server. The stores of `others`, whose data directories must be on this
 * machine, are voting members from the start; these servers still need to join, so that the cluster records them.
 * Idempotent: keys that exist are kept.
 */
export async function createCluster(
  host: Machine,
  cluster: string,
  others: readonly Machine[] = [],
  ranges: Partial<Ranges> = {},
): Promise<HostFile> {
  await createSharedKeys(host, cluster);
  const servers = [host, ...others].map(({ name, address }) => ({ name, address }));
  const store = initialStore(...servers);
  for (const other of others) {
    writeSharedFolder(`${other.dir}/pki`, readSharedFolder(`${host.dir}/pki`));
    await initServer(other, { ...firstServerFile(other, cluster), ...ranges, servers, store, phase: "admitted" });
  }
  // Written last: once this host file exists, all members have their keys.
  return initServer(host, { ...firstServerFile(host, cluster), ...ranges, store });
}

/** Issues a server's certificates and credentials using the shared keys, then writes `host.json`. */
export async function initServer(host: Machine, file: HostFile): Promise<HostFile> {
  await createServerIdentities(host, file);
  writeHostFile(host.dir, file);
  return file;
}
