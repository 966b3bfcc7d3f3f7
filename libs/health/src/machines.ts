import { type Node, findCondition, internalIpv4, isNodeReady } from "@trireme/api";
import { sh } from "@trireme/diagnosis";
import { DISK_IS_LOW, isShuttingDown, snapshotsOf } from "@trireme/extensions";
import type { ClusterFacts, Context, Finding } from "./facts.ts";
import { MAINTENANCE_MS, homeOf } from "./pod.ts";
import { quoted } from "./text.ts";

/** Counted from when a machine is not ready, which is 5 s after a node has died, and 13 s after a server. */
const DELAY_MS = { node: 10_000, server: 15_000, disk: 10_000, joining: 180_000 };
/** A disk raises an alert when its free space is below both limits. They exceed the default eviction thresholds. */
const FREE = { share: 0.15, bytes: 8 * 2 ** 30 };
/** The factor by which the free space must exceed the limits to end an alert. */
const HYSTERESIS = 1.2;
/** How long an alert outlasts the samples of its node, which are lost with the bus. */
const SAMPLE_MS = 60_000;

export function machineFindings(context: Context, cluster: ClusterFacts): Finding[] {
  const nodes = [...context.nodes.values()];
  const servers = cluster.servers.filter(({ conditions }) => conditions?.ready !== true);
  return [
    ...nodes.flatMap((node) =>
      isNodeReady(node) ? diskFinding(context, cluster, node) : nodeFinding(cluster, nodes, node),
    ),
    ...servers.map(({ addresses: [address], hostname: name = address }): Finding => {
      const node = nodes.find((one) => one.metadata.name === name || internalIpv4(one) === address);
      return {
        id: `server/${name}`,
        type: "ServerLost",
        severity: "Warning",
        summary: `server ${name} is down`,
        reason: "it does not respond to the other servers",
        fix: `start ${name}, or run \`tri doctor\` on it`,
        cause: node && `node/${node.metadata.name}`,
        delayMs: node?.spec?.unschedulable ? MAINTENANCE_MS : DELAY_MS.server,
      };
    }),
  ];
}

function nodeFinding({ volumes }: ClusterFacts, nodes: readonly Node[], node: Node): Finding {
  const { name, creationTimestamp = "" } = node.metadata;
  const { status, message, lastTransitionTime: since } = findCondition(node.status, "Ready") ?? {};
  const own = volumes.filter((volume) => homeOf(volume) === name && volume.status?.phase === "Bound");
  // Suggest `tri node recover` only if the node's volumes can be restored on another node.
  const isRestorable = own.length > 0 && own.every((one) => snapshotsOf(one).length > 0) && nodes.some(isNodeReady);
  const isJoining = status !== "Unknown" && !(Date.parse(since ?? "") > Date.parse(creationTimestamp) + 2_000);
  const ofAgent = isShuttingDown(node) ? "it was shut down" : `it reports ${quoted(message)}`;
  const reason = status === "False" ? ofAgent : "it has stopped sending heartbeats";
  return {
    id: `node/${name}`,
    type: "NodeLost",
    severity: "Critical",
    summary: `node ${name} is down`,
    // Suggest a restart first: a recovery loses the writes since the last backup.
    reason: isRestorable ? `${reason}; start it if you can, or else recover from backups` : reason,
    fix: isRestorable ? sh`tri node recover ${name}` : sh`tri why ${`node/${name}`}`,
    since,
    // A drained node is expected to restart.
    delayMs: node.spec?.unschedulable ? MAINTENANCE_MS : isJoining ? DELAY_MS.joining : DELAY_MS.node,
  };
}

function diskFinding(
  { raised, timers }: Context,
  { disks }: ClusterFacts,
  { metadata: { name }, status }: Node,
): Finding[] {
  const id = `disk/${name}`;
  const pressure = findCondition(status, "DiskPressure", "True");
  const disk = disks.get(name);
  const limit = disk && Math.min(FREE.bytes, FREE.share * disk.capacityBytes) * (raised.has(id) ? HYSTERESIS : 1);
  const isLow = disk
    ? disk.capacityBytes - disk.usedBytes < limit!
    : raised.has(id) && !timers.hasLasted(`sample/${name}`, SAMPLE_MS);
  if (pressure === undefined && !isLow) return [];
  const isFull = pressure !== undefined && pressure.reason !== DISK_IS_LOW;
  return [
    {
      id,
      type: "DiskFilling",
      severity: pressure ? "Critical" : "Warning",
      summary: `the disk of ${name} is ${isFull ? "full" : "almost full"}`,
      reason: isFull ? "no new pod starts on it" : "little space is left for volumes, images and logs",
      fix: "tri volume ls",
      delayMs: DELAY_MS.disk,
    },
  ];
}
