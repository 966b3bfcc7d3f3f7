import { rmSync } from "node:fs";
import { writePrivateFile } from "@trireme/pki";
import { knownServers } from "../files.ts";
import type { HostFile } from "../host-file.ts";
import type { Machine } from "../machine.ts";
import { serversFileOf } from "../processes/processes.ts";
import { initServer } from "./create-cluster.ts";

/**
 * Changes the files of a server to `host.address`. Its processes must be stopped. At their next start,
 * the processes of a cluster's only server update their own records. `host.json` is written last, so an interrupted change
 * can be repeated.
 */
export function changeAddress(host: Machine, file: HostFile): Promise<HostFile> {
  const { name, address, dir } = host;
  const servers = knownServers(dir, file).map((server) => (server.name === name ? { name, address } : server));
  writePrivateFile(serversFileOf(host), `${JSON.stringify(servers)}\n`);
  rmSync(`${dir}/admin.kubeconfig`, { force: true });
  // `store` keeps the first address, from which the IDs of the member and its cluster are derived.
  return initServer(host, { ...file, address, servers });
}
