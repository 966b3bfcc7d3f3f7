import { randomBytes } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import {
  DEFAULT_RANGES,
  type Machine,
  type Programs,
  firstServerFile,
  initServer,
  readLivePid,
  recordStorePeers,
} from "@trireme/machine";
import { type ServerAddress, hostRecordName, mkdirPrivate, writeSharedFolder } from "@trireme/pki";
import { runStore } from "./store-files.ts";
import type { Unpacked } from "./unpack.ts";

/**
 * Store keys that are not restored. Dropping the leader election Leases and fences lets new leaders be elected
 * immediately and keeps old fencing tokens invalid. The server records and the server list are dropped because the old
 * servers have not joined the restored cluster. Sessions and login codes may have been ended since the backup.
 */
const EXCLUDED_KEYS = [
  "/logins/",
  "/registry/trireme/credentials/session/",
  "/registry/fences/",
  "/registry/coordination.k8s.io/leases/kube-system/trireme-",
  `/registry/core/configmaps/kube-system/${hostRecordName("{member}")}`,
  "/registry/discovery.k8s.io/endpointslices/default/kubernetes",
];

/** Throws unless the directory is unused or, with `force`, belongs to a stopped server. */
export function checkReplaceable(dir: string, existing: Pick<Machine, "role"> | undefined, force: boolean): void {
  if (existing !== undefined && !(force && existing.role === "server")) {
    const remedy = "restore to an empty directory, or replace a server's data with --force";
    throw new TriremeError("AlreadyExists", `${dir} already belongs to a machine: ${remedy}`);
  }
  if (readLivePid(`${dir}/run/supervisor.pid`) !== undefined) {
    const remedy = "run systemctl stop trireme-server, or ./tri server stop";
    throw new TriremeError("Conflict", `the server in ${dir} is still running: ${remedy}`);
  }
}

/** Deletes a server's data and identity. Logs are kept, and so are the volumes and images of its node. */
export function deleteServerData(dir: string): void {
  for (const name of [
    "store",
    "pki",
    "nats",
    "run/views",
    "admin.kubeconfig",
    "servers.json",
    "supervisor.json",
    "host.json",
  ]) {
    rmSync(`${dir}/${name}`, { recursive: true, force: true });
  }
}

/** Creates the restored cluster's first server in an empty data directory. */
export async function restoreServer(
  host: Machine,
  cluster: string,
  backup: Unpacked,
  programs: Programs,
): Promise<void> {
  const data = `${host.dir}/store`;
  if (existsSync(data))
    throw new TriremeError("AlreadyExists", `${data} already exists: restore to an empty directory`);
  mkdirPrivate(host.dir);
  writeSharedFolder(`${host.dir}/pki`, backup.shared);
  await restoreStore(host, { cluster: backup.manifest.cluster, file: backup.storeFile, to: data }, programs);
  const { facts } = backup.manifest;
  const ranges = Object.fromEntries(
    Object.entries(DEFAULT_RANGES).map(([key, value]) => [key, typeof facts[key] === "string" ? facts[key] : value]),
  ) as typeof DEFAULT_RANGES;
  // The former servers stop once they reach this store.
  const former = (facts["servers"] as readonly ServerAddress[]).map(({ address }) => address);
  recordStorePeers(host.dir, former);
  await initServer(host, { ...firstServerFile(host, cluster), ...ranges });
}

/** Creates the store directory `to` of a new cluster from a snapshot file. */
export async function restoreStore(
  host: Machine,
  { cluster, file, to }: { readonly cluster: string; readonly file: string; readonly to: string },
  programs: Programs,
): Promise<void> {
  await runStore(host, programs, "restore", [
    `--data-dir=${to}`,
    // Use a new cluster token, so that members of the old cluster cannot connect.
    `--cluster-token=${cluster}-${randomBytes(8).toString("hex")}`,
    `--restore-from=${file}`,
    `--leave-behind=${EXCLUDED_KEYS.join(",")}`,
  ]);
}
