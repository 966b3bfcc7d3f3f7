import { ensureHostKey, writeHostFile } from "../files.ts";
import { type HostFile, firstServerFile } from "../host-file.ts";
import { createServerIdentities, createSharedKeys } from "../identities/server-identities.ts";
import type { Machine } from "../machine.ts";

/** Creates a cluster with this machine as its only server. Idempotent: keys that exist are kept. */
export async function createCluster(host: Machine, cluster: string): Promise<HostFile> {
  await createSharedKeys(host, cluster);
  return initServer(host, firstServerFile(host, cluster));
}

/** Issues a server's certificates and credentials using the shared keys, then writes `host.json`. */
export async function initServer(host: Machine, file: HostFile): Promise<HostFile> {
  await ensureHostKey(host.dir);
  await createServerIdentities(host, file);
  writeHostFile(host.dir, file);
  return file;
}
