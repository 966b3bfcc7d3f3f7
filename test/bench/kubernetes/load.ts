// What the benchmark and its load processes exchange.
import { cgroupCpuSeconds } from "../report/cpu.ts";
import type { Cluster } from "./clusters.ts";
import type { Host } from "./hosts.ts";

export interface Size {
  readonly isSmall: boolean;
  readonly rounds: number;
}

/** The first message to a load process. */
export interface Job extends Size {
  readonly load: "api" | "matrix" | "events" | "clients" | "pods" | "dead-node";
  readonly cluster: Cluster;
}

/** One measurement on one cluster. */
export interface Reading {
  readonly figure: string;
  readonly value: number;
  readonly details: Readonly<Record<string, number>>;
}

/** Yields the readings of each turn. Between turns, the cluster is idle. */
export type Load = AsyncGenerator<readonly Reading[], void>;

export function cpuSecondsOf(hosts: readonly Host[]): number {
  return hosts.reduce((sum, { cgroup }) => sum + cgroupCpuSeconds(cgroup), 0);
}
