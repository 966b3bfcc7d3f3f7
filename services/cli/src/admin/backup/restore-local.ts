import { existsSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import type { Programs } from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import type { ClusterPlan, HostPlan } from "../../lab/local/cluster-plan.ts";
import { killHost } from "../../lab/local/hosts.ts";
import { createIdentities } from "../../lab/local/identities.ts";
import { hostPid, keeperPid, prepareHosts } from "../../lab/local/keeper.ts";
import { holdFileOf } from "../../lab/local/processes.ts";
import { deleteServerData, restoreServer } from "./restore-server.ts";
import type { Unpacked } from "./unpack.ts";

/** Names of a server's pid files. */
const SERVER_PROCESSES = ["supervisor", "store", "control", "nats"];

/** Throws Conflict if any server is still running, because a restore deletes their data. */
export function checkServersStopped(plan: ClusterPlan): void {
  const running = plan.servers.filter((host) => SERVER_PROCESSES.some((name) => hostPid(host, name) !== undefined));
  if (running.length === 0) return;
  const names = running.map((host) => host.name).join(", ");
  throw new TriremeError(
    "Conflict",
    `cluster "${plan.name}" has running servers: ${names}. A restore deletes the data of all servers, so all writes since ` +
      `the backup will be lost. Use --force, or stop them first: tri local kill ${names.replaceAll(",", "")}`,
  );
}

/**
 * Deletes the data of a local cluster's servers and restores the backup to the first. Nodes are not changed unless they
 * belong to another cluster. `tri up` then starts the stopped hosts and joins the other servers.
 */
export async function restoreServers(plan: ClusterPlan, backup: Unpacked, programs: Programs): Promise<void> {
  const [first] = plan.servers;
  if (first === undefined)
    throw new TriremeError("BadRequest", `cluster "${plan.name}" has no managed server to restore`);
  for (const host of plan.servers) await deleteData(plan, host);
  await restoreServer(first, plan.name, backup, programs);
  for (const node of plan.nodes) if (!hasSameCa(node, backup)) await resetNode(plan, node);
  // Write the hosts' files before starting anything, because a supervisor exits if its spec is missing.
  await createIdentities(plan);
  prepareHosts(plan, programs);
}

/** Stops a server and deletes its data. */
async function deleteData(plan: ClusterPlan, host: HostPlan): Promise<void> {
  mkdirPrivate(`${host.dir}/run`);
  // killHost also writes a hold file, which stops the keeper from restarting the host during the restore.
  if (keeperPid(plan) !== undefined) await killHost(host);
  deleteServerData(host.dir);
  for (const name of readdirSync(`${host.dir}/run`)) {
    if (`${host.dir}/run/${name}` !== holdFileOf(host))
      rmSync(`${host.dir}/run/${name}`, { recursive: true, force: true });
  }
}

/** Whether a node's certificates were issued by the restored CA. */
function hasSameCa({ dir }: HostPlan, { shared }: Unpacked): boolean {
  const path = `${dir}/pki/ca.crt`;
  return existsSync(path) && readFileSync(path).equals(Buffer.from(shared["ca.crt"] ?? "", "base64"));
}

/**
 * Resets a node so that it rejoins: stops its containers, which are unknown to the restored cluster, and deletes its
 * certificates.
 */
async function resetNode(plan: ClusterPlan, node: HostPlan): Promise<void> {
  mkdirPrivate(`${node.dir}/run`);
  if (keeperPid(plan) !== undefined) await killHost(node);
  for (const name of ["pki", "host.json", "servers.json"])
    rmSync(`${node.dir}/${name}`, { recursive: true, force: true });
}
