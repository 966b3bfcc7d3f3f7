import { readdirSync } from "node:fs";
import { dirname } from "node:path";
import { memoryOf } from "../bench/memory/readings.ts";
import { MIB } from "../bounds/report.ts";
import type { ClusterStatus } from "../e2e/cluster.ts";
import { run } from "../e2e/process.ts";

export const MEASURED_HOSTS = ["server1", "node1"];

/** A measurement. `limit` returns the highest acceptable value, given an earlier one. */
export interface Usage {
  readonly name: string;
  readonly unit: "MB" | "";
  readonly value: number;
  readonly limit: (earlier: number) => number;
}

/** Allows for variation caused by garbage collections and snapshots. */
const memoryLimit = (earlier: number): number => earlier * 1.1 + 8 * MIB;
/** Allow for failovers, which move all connections of a host to another server. */
const descriptorLimit = (earlier: number): number => Math.ceil(earlier * 1.25) + 10;
/** The WAL grows and shrinks by segments of 64 MiB. */
const SERVER_DISK_SLACK = 72 * MIB;
const NODE_DISK_SLACK = 8 * MIB;
/** Limits that the writer exceeds within minutes. */
export const HISTORY_LIMITS = { "history.changes-mib": "2", "history.events-mib": "1" };
/** Includes 1 MiB for the keys, checkpoint and directory, which are not part of the limits. */
const HISTORY_BYTES = Object.values(HISTORY_LIMITS).reduce((sum, mib) => sum + Number(mib), 1) * MIB;

async function diskBytes(dir: string): Promise<number> {
  // `du` prints the total even if a file disappears while it runs.
  return Number.parseInt((await run("du", ["-sxB1", dir])).stdout, 10);
}

/** Reads the resource usage of the measured hosts. Throws if one of their processes has exited. */
export async function readUsage({ servers, nodes, kubeconfig }: ClusterStatus): Promise<Usage[]> {
  const usages: Usage[] = [];
  for (const host of [...servers, ...nodes].filter(({ name }) => MEASURED_HOSTS.includes(name))) {
    for (const [program, pid] of Object.entries(host.pids)) {
      const name = `${host.name}/${program}`;
      usages.push(
        { name: `${name} memory`, unit: "MB", value: memoryOf(pid).pss, limit: memoryLimit },
        { name: `${name} descriptors`, unit: "", value: readdirSync(`/proc/${pid}/fd`).length, limit: descriptorLimit },
      );
    }
    const dir = `${dirname(kubeconfig)}/hosts/${host.name}`;
    const slack = "leader" in host ? SERVER_DISK_SLACK : NODE_DISK_SLACK;
    const history = "leader" in host ? await diskBytes(`${dir}/history`) : 0;
    if (history > 0)
      usages.push({ name: `${host.name} history`, unit: "MB", value: history, limit: () => HISTORY_BYTES });
    const value = (await diskBytes(dir)) - history;
    usages.push({ name: `${host.name} disk`, unit: "MB", value, limit: (earlier) => earlier + slack });
  }
  return usages;
}
