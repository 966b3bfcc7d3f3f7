/** Packets between the project's pods: small ones, full-size ones, and requests to its Service. */
import { type Pod, VXLAN_PORT, WIREGUARD_PORT } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { type CheckResult, fail, ok, skip, waive } from "../../shared/doctor/result.ts";
import type { Cluster } from "./cluster.ts";
import { PROJECT, WEB, runIn } from "./project.ts";

/** The tunnel of each value of `network.encryption`, with the bytes that it adds to a packet. */
const TUNNELS = {
  none: { name: "VXLAN", port: VXLAN_PORT, overhead: 50 },
  wireguard: { name: "WireGuard", port: WIREGUARD_PORT, overhead: 60 },
} as const;

/** Each pod pings all others at once, so the work grows with the square of this number. */
const MAX_PODS = 16;

/**
 * Prints the pod's MTU, and for each address the size of the largest IP packet that is echoed, or 0. A ping has 28 bytes
 * of headers. It is repeated, so that a lost packet does not count as a limit.
 */
const MEASURE = `mtu=$(cat /sys/class/net/eth0/mtu)
echo "mtu $mtu"
passes() {
  for attempt in 1 2 3; do ping -q -c 1 -W 1 -s $(($2 - 28)) $1 >/dev/null && return; done
}
largest() {
  passes $1 $mtu && echo "$1 $mtu" && return
  passes $1 100 || { echo "$1 0"; return; }
  low=100 high=$mtu
  while [ $((high - low)) -gt 1 ]; do
    size=$(((low + high) / 2))
    if passes $1 $size; then low=$size; else high=$size; fi
  done
  echo "$1 $low"
}
passes 127.0.0.1 100`;

/** The way from the pod of one node to that of another, and back. Sizes are those of IP packets, in bytes. */
export interface Path {
  readonly from: string;
  readonly to: string;
  readonly mtu: number;
  /** The largest packet that passes, or 0. */
  readonly largest: number;
}

export async function checkPaths(cluster: Cluster, all: readonly Pod[]): Promise<CheckResult[]> {
  const pods = all.slice(0, MAX_PODS);
  const paths = (await Promise.all(pods.map((pod) => measure(cluster, pod, pods)))).flat();
  const results = judgePaths(paths, cluster.settings["network.encryption"]);
  if (all.length > pods.length) results.push(skip("paths", `${all.length - pods.length} more nodes were not checked`));
  if (paths.some(({ largest }) => largest === 0)) return [...results, skip("Service", "it needs all paths")];
  return [...results, await checkService(cluster, pods)];
}

async function checkService(cluster: Cluster, pods: readonly Pod[]): Promise<CheckResult> {
  try {
    await Promise.all(pods.map((pod) => requestService(cluster, pod)));
    return ok("Service", "the pod of each node resolves the Service's name, and gets responses");
  } catch (thrown) {
    const remedy = "correct the other failures first; otherwise see dns.log and agent.log of that node";
    return fail("Service", errorFrom(thrown).message, remedy);
  }
}

/** Sends so many requests from a pod that a broken endpoint is likely to get one. Throws if one fails. */
export async function requestService(cluster: Cluster, pod: Pod): Promise<void> {
  await runIn(
    cluster,
    pod,
    `for request in $(seq 20); do timeout 5 wget -q -O /dev/null http://${WEB}.${PROJECT}/; done`,
  );
}

async function measure(cluster: Cluster, pod: Pod, pods: readonly Pod[]): Promise<Path[]> {
  const others = pods.filter((other) => other !== pod);
  const script = [MEASURE, ...others.map(({ status }) => `largest ${status!.podIP} &`), "wait"].join("\n");
  const lines = (await runIn(cluster, pod, script)).split("\n").map((line) => line.split(" "));
  const valueOf = (key: string | undefined): number => Number(lines.find(([first]) => first === key)?.[1] ?? 0);
  return others.map(({ spec, status }) => ({
    from: pod.spec.nodeName!,
    to: spec.nodeName!,
    mtu: valueOf("mtu"),
    largest: valueOf(status!.podIP),
  }));
}

/** Returns the results for the paths and for their MTU. Pure. */
export function judgePaths(paths: readonly Path[], encryption: keyof typeof TUNNELS): CheckResult[] {
  if (paths.length === 0) return ["paths", "MTU"].map((check) => waive(check, "the cluster has only one ready node"));
  const { name, overhead, port } = TUNNELS[encryption];
  const broken = paths.filter(({ largest }) => largest === 0);
  const narrow = paths.filter(({ largest, mtu }) => largest > 0 && largest < mtu);
  const ofPaths =
    broken.length === 0
      ? ok("paths", `the pods of all nodes reach each other through ${name}`)
      : fail(
          "paths",
          `no packet passes between the pods of ${pairsOf(broken)}`,
          `allow UDP port ${port} (${name}) between these machines, in both directions, in your provider's firewall`,
        );
  if (narrow.length > 0) {
    const { largest, mtu } = narrow.reduce((a, b) => (b.largest < a.largest ? b : a));
    const message = `packets of more than ${largest} bytes are lost between the pods of ${pairsOf(narrow)}, whose MTU is ${mtu}`;
    const remedy =
      `the network carries ${largest + overhead} bytes, which is less than the machines assume. On each machine, set the\n` +
      `MTU of the cluster's interface to ${largest + overhead} in its network configuration, and reboot one machine at a time`;
    return [ofPaths, fail("MTU", message, remedy)];
  }
  if (broken.length > 0) return [ofPaths, skip("MTU", "it needs all paths")];
  return [
    ofPaths,
    ok("MTU", `full-size packets of ${Math.min(...paths.map(({ mtu }) => mtu))} bytes pass on all paths`),
  ];
}

function pairsOf(paths: readonly Path[]): string {
  return [...new Set(paths.map(({ from, to }) => [from, to].toSorted().join(" and ")))].join(", ");
}
