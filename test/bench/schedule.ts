/**
 * `tri bench schedule [PART...] [WORKLOAD...] [nodes=N] [pods=N] [servers=N]`: scheduling throughput and decision time
 * as JSON lines. The default is 5,000 simulated nodes, three servers, and numbers of pods in proportion to the nodes.
 *
 * Parts, by default both:
 *
 * - `algorithm`: libs/scheduling alone, in CPU time. The baseline is the basic workload.
 * - `cluster`: from the first created pod to the last committed binding, in a local cluster. The baseline is the rate
 *   at which the pods were created.
 *
 * Workloads, by default all: basic, anti-affinity, affinity, spread, preemption, preemption-only.
 */
import { measureAlgorithm } from "./schedule/algorithm.ts";
import { measureCluster } from "./schedule/cluster.ts";
import { WORKLOADS } from "./schedule/workloads.ts";

const PARTS = { algorithm: measureAlgorithm, cluster: measureCluster };

const words = process.argv.slice(2);
const names = [...Object.keys(PARTS), ...Object.keys(WORKLOADS)];
const unknown = words.find((word) => !names.includes(word) && !/^(nodes|pods|servers)=[1-9]\d*$/.test(word));
if (unknown !== undefined) {
  console.error(`unknown argument "${unknown}", must be nodes=N, pods=N, servers=N or one of: ${names.join(", ")}`);
  process.exit(1);
}

function size(name: string): number | undefined {
  const word = words.find((one) => one.startsWith(`${name}=`));
  return word === undefined ? undefined : Number(word.slice(name.length + 1));
}

function chosen<T>(all: Readonly<Record<string, T>>): [string, T][] {
  const named = Object.entries(all).filter(([name]) => words.includes(name));
  return named.length > 0 ? named : Object.entries(all);
}

const nodes = size("nodes") ?? 5000;
const workloads = chosen(WORKLOADS).map(([name, create]) => ({ name, ...create(nodes, size("pods")) }));
for (const [, measure] of chosen(PARTS)) await measure({ nodes, servers: size("servers") ?? 3, workloads });
