import { EXCLUDED_FROM_LOAD_BALANCERS, type Node, findCondition, formatTime, isNodeReady } from "@trireme/api";
import { hasStandbyAmong, sh } from "@trireme/diagnosis";
import {
  DISK_IS_LOW,
  HOOK_FAILED,
  IMAGES_MISSING,
  clusterSettings,
  diskCommand,
  electsHolder,
  holderConditionOf,
  isShuttingDown,
  protectingSnapshots,
} from "@trireme/contracts";
import { MACHINE_CAUSES, evidenceFindings, faultOf } from "./evidence.ts";
import type { ClusterFacts, Context, Finding } from "./facts.ts";
import { MAINTENANCE_MS, pinnedNodeOf } from "./pod.ts";
import { quoted } from "./text.ts";

/** Counted from when a node is not ready, which is 5 s after it has died. */
const DELAY_MS = { node: 10_000, disk: 10_000, joining: 180_000, hook: 10_000, holder: 30_000, images: 150_000 };
/** A disk raises an alert when its free space is below both limits. They exceed the default eviction thresholds. */
const FREE = { share: 0.15, bytes: 8 * 2 ** 30 };
/** The factor by which the free space must exceed the limits to end an alert. */
const HYSTERESIS = 1.2;
/** How long an alert outlasts the samples of its node, which are lost with the bus. */
const SAMPLE_MS = 60_000;

export function machineFindings(context: Context, cluster: ClusterFacts): Finding[] {
  const nodes = [...context.nodes.values()];
  const faults = evidenceFindings(context, cluster);
  return [
    ...faults,
    ...addressFindings(context, nodes.filter(isNodeReady)),
    ...nodes.filter(isNodeReady).flatMap(imageFinding),
    ...nodes.flatMap((node) => {
      if (!isNodeReady(node)) return nodeFinding(context, cluster, faults, node);
      return faultOf(faults, node.metadata.name, ["DiskFailing"]) ? [] : diskFinding(context, cluster, node);
    }),
  ];
}

/** Reports a virtual IP without a holder, and each node whose hook fails. On the holder, visitors may be lost. */
function addressFindings({ settings }: Context, ready: readonly Node[]): Finding[] {
  if (ready.length === 0 || !electsHolder(clusterSettings(settings?.data))) return [];
  const findings = ready.flatMap((node): Finding[] => {
    const { name } = node.metadata;
    const { message, reason, status } = holderConditionOf(node) ?? {};
    if (reason !== HOOK_FAILED) return [];
    return [
      {
        id: `address/${name}`,
        type: "AddressHookFailed",
        severity: status === "True" ? "Critical" : "Warning",
        summary: `the address hook of ${name} ${status === "True" ? "has failed" : "cannot run"}`,
        reason: quoted(message),
        fix: `correct the file address-hook in the data directory of ${name}; log/agent.log there has its errors`,
        delayMs: DELAY_MS.hook,
      },
    ];
  });
  if (ready.some((node) => holderConditionOf(node)?.status === "True")) return findings;
  const vacancy: Finding = {
    id: "address",
    type: "AddressNotHeld",
    severity: "Critical",
    summary: "no ready node holds the cluster's address",
    fix: `check that a node lacks the label ${EXCLUDED_FROM_LOAD_BALANCERS}, and read log/agent.log there`,
    delayMs: DELAY_MS.holder,
  };
  return [...findings, vacancy];
}

function nodeFinding(context: Context, cluster: ClusterFacts, faults: readonly Finding[], node: Node): Finding {
  const { name, creationTimestamp = "" } = node.metadata;
  const { status, message, lastTransitionTime: since } = findCondition(node.status, "Ready") ?? {};
  const evidence = context.evidence.get(name);
  const isRunning = status !== "False" && (evidence?.status !== undefined || evidence?.arePodsReachable);
  const fault = faultOf(faults, name, MACHINE_CAUSES);
  const isJoining = status !== "Unknown" && !(Date.parse(since ?? "") > Date.parse(creationTimestamp) + 2_000);
  const ofAgent = isShuttingDown(node) ? "it was shut down" : `it reports ${quoted(message)}`;
  const reason = status === "False" ? ofAgent : "it has stopped sending heartbeats";
  const checkUp = `run \`tri doctor\` on ${name}, and check its load and its network to the servers`;
  return {
    id: `node/${name}`,
    type: "NodeLost",
    severity: "Critical",
    summary: `node ${name} ${isRunning ? "does not report" : "is down"}`,
    reason: isRunning ? `${reason}, but the machine is running` : reason + recoveryOf(context, cluster, name),
    fix: fault?.fix ?? (isRunning ? checkUp : sh`tri why ${`node/${name}`}`),
    cause: fault?.id,
    since,
    // A drained node is expected to restart.
    delayMs: node.spec?.unschedulable ? MAINTENANCE_MS : isJoining ? DELAY_MS.joining : DELAY_MS.node,
  };
}

/** Returns a clause on the recovery of a node, if another can restore some of its volumes. A recovery is never a fix. */
function recoveryOf({ evidence, nodes, now }: Context, { volumes }: ClusterFacts, name: string): string {
  const ready = [...nodes.values()].filter(isNodeReady);
  const own = volumes.filter(
    (one) => pinnedNodeOf(one) === name && one.status?.phase === "Bound" && !hasStandbyAmong(one, ready),
  );
  const times = own.flatMap((volume) => protectingSnapshots(volume, now)[0]?.at ?? []);
  if (times.length === 0 || evidence.get(name)?.status || ready.length === 0) return "";
  const recover = sh`tri node recover ${name}`;
  const unsaved = times.length < own.length ? ", and cannot restore the volumes that have no backup" : "";
  const cost = `discards the writes since ${formatTime(Math.min(...times))}${unsaved}`;
  return `; start it if you can. If it is lost, \`${recover}\` ${cost}`;
}

/** The delay covers two retries of the node. */
function imageFinding({ metadata: { name }, status }: Node): Finding[] {
  const missing = findCondition(status, IMAGES_MISSING, "True");
  if (missing === undefined) return [];
  return [
    {
      id: `images/${name}`,
      type: IMAGES_MISSING,
      severity: "Warning",
      summary: `${name} lacks an image that a failover may need`,
      reason: `it cannot copy ${quoted(missing.message)}`,
      fix: sh`tri why ${`node/${name}`}`,
      delayMs: DELAY_MS.images,
    },
  ];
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
      fix: diskCommand(name),
      delayMs: DELAY_MS.disk,
    },
  ];
}
