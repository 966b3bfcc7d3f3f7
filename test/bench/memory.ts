/**
 * `tri bench memory [PART...]`: prints per-process memory usage as JSON lines, with the fresh cluster as the baseline.
 * Each figure is the median of five readings, two seconds apart. The value is the PSS, which counts shared pages once;
 * `rss` counts them in every process. Parts, by default all:
 *
 * - `pods`: one server with NATS and a node, idle and with 100 Deployments of 3 pods on three nodes. If not all pods
 *   become ready in time, the output has their number. Environment: TRIREME_BENCH_DEPLOYMENTS, TRIREME_BENCH_NODES.
 * - `writes`: the default cluster before and after 25 ConfigMaps of 2 kB were replaced each second for ten minutes, and
 *   after five quiet minutes. Environment: TRIREME_BENCH_MINUTES, TRIREME_BENCH_QUIET_MINUTES.
 * - `definitions`: control and store of three servers, and the time that a server needs to start, before and after 500
 *   CustomResourceDefinitions are installed. Environment: TRIREME_BENCH_DEFINITIONS.
 * - `releases`: one machine with four projects, ten minutes after 1,000 releases and ten minutes after a second
 *   thousand. Its figures are single readings of anonymous memory, each with the earlier rest as its baseline.
 *   Environment: TRIREME_BENCH_RELEASES, TRIREME_BENCH_QUIET_MINUTES.
 */
import { tri } from "../e2e/cluster.ts";
import { measureDefinitions } from "./memory/definitions.ts";
import { measurePods } from "./memory/pods.ts";
import { measureReleases } from "./memory/releases.ts";
import { measureWrites } from "./memory/writes.ts";

const PARTS: Readonly<Record<string, () => Promise<void>>> = {
  pods: measurePods,
  writes: measureWrites,
  definitions: measureDefinitions,
  releases: measureReleases,
};

const chosen = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS);
const unknown = chosen.find((name) => !Object.hasOwn(PARTS, name));
if (unknown !== undefined) {
  console.error(`unknown part "${unknown}", must be one of: ${Object.keys(PARTS).join(", ")}`);
  process.exit(1);
}
for (const name of chosen) {
  await tri(["down", "--purge"]);
  try {
    await PARTS[name]!();
  } finally {
    await tri(["down", "--purge"]);
  }
}
