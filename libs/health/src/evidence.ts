/** The findings from the monitors of all machines: disks, clocks, processes, and the paths between nodes. */
import { type Alert, NODE_LEASE_MS } from "@trireme/api";
import { type DiskFault, type MachineStatus, diskCommand } from "@trireme/contracts";
import type { ClusterFacts, Context, Evidence, Finding } from "./facts.ts";
import { isLost } from "./pod.ts";
import { listed } from "./text.ts";

/** The types of these alerts. A machine's faults are in this order, so that a cause precedes its effects. */
export const EVIDENCE_TYPES = [
  "DiskFailing",
  "ClockWrong",
  "ProcessFailing",
  "CpuStarved",
  "ProxyFailing",
  "NetworkBroken",
  "MachineUnchecked",
];

/**
 * A path must be broken for three rounds of pings. The monitor has already waited for a stalled disk. A dead node can
 * count as ready until its Lease expires, for example if it is the only one. A proxy may take 15 s to start.
 */
const DELAY_MS = { clock: 10_000, cpu: 10_000, process: 10_000, path: 12_000, proxy: 20_000, silence: NODE_LEASE_MS };

/** From 30 s, machines reject the events on the bus. Certificates are backdated by 10 minutes. */
const SKEWS = [
  { ms: 86_400_000, reason: "by more than a day, so certificates may count as expired or not yet valid" },
  { ms: 600_000, reason: "by more than 10 minutes, so new certificates may count as not yet valid" },
  { ms: 30_000, reason: "by more than 30 seconds" },
];

const DISK_TEXTS: Readonly<Record<DiskFault, readonly [state: string, reason: string]>> = {
  Stalled: ["has stalled", "does not complete"],
  Full: ["is full", "finds no space"],
  ReadOnly: ["is read-only", "is rejected"],
  Failing: ["is failing", "returns an error"],
};

export function evidenceFindings(context: Context, { servers }: ClusterFacts): Finding[] {
  const machines = [...context.evidence];
  const isUp = (name: string): boolean =>
    !isLost(context, name) || servers.some(({ conditions, hostname }) => hostname === name && conditions?.ready);
  const responding = machines.filter(([, { status }]) => status !== undefined);
  const paths = pathFindings(context);
  return [
    ...responding.flatMap(([name, { status }]) => statusFindings(name, status!, context.nodes.has(name))),
    ...clockFindings(responding),
    ...responding.flatMap(([name, { status }]) =>
      status!.isCpuStarved ? { ...starvedCpu(name), delayMs: DELAY_MS.cpu } : [],
    ),
    ...responding.flatMap(([name, { status }]) => (status!.isProxySilent ? proxyFinding(name, status!) : [])),
    ...paths,
    ...machines.flatMap(([name, { isSilent }]) => (isSilent && isUp(name) ? uncheckedFinding(name, paths) : [])),
  ];
}

/** Returns the faults that a machine observes itself. `tri doctor` shows them without a server. */
export function statusFindings(name: string, { disk, down, restarting }: MachineStatus, isNode: boolean): Finding[] {
  const findings: Finding[] = [];
  if (disk !== undefined) {
    const [state, result] = DISK_TEXTS[disk.fault];
    const cleanUp = isNode ? diskCommand(name) : `free space on the disk of ${name}`;
    const repair = `switch ${name} off if other machines can take over, and repair its disk`;
    findings.push({
      id: `disk/${name}`,
      type: "DiskFailing",
      severity: "Critical",
      summary: `the disk of ${name} ${state}`,
      reason: `a write to ${disk.folder === "run" ? "its data directory" : `its folder ${disk.folder}`} ${result}`,
      fix: disk.fault === "Full" ? cleanUp : `${repair}; \`dmesg\` on it shows the kernel's errors`,
      delayMs: 0,
    });
  }
  const names = [...restarting, ...down].toSorted();
  if (names.length > 0) {
    findings.push({
      id: `processes/${name}`,
      type: "ProcessFailing",
      severity: "Warning",
      summary: `${listed(names)} on ${name} ${names.length === 1 ? "is" : "are"} failing`,
      reason: restarting.length > 0 ? `${restarting[0]} keeps restarting` : `${down[0]} is not running`,
      fix: `read log/${restarting[0] ?? down[0]}.log in the data directory of ${name}, and remove the cause`,
      cause: disk && `disk/${name}`,
      delayMs: DELAY_MS.process,
    });
  }
  return findings;
}

export function starvedCpu(name: string): Omit<Alert, "since" | "cause"> {
  return {
    id: `cpu/${name}`,
    type: "CpuStarved",
    severity: "Warning",
    summary: `the CPU of ${name} is overloaded`,
    reason: "its processes wait for a core, and respond too late",
    fix: `run \`top\` on ${name}, and stop or limit the busiest programs, or add cores`,
  };
}

function proxyFinding(name: string, status: MachineStatus): Finding {
  const isFailing = [...status.down, ...status.restarting].includes("ingress");
  const fault = isFailing ? statusFindings(name, status, true)[0] : status.isCpuStarved ? starvedCpu(name) : undefined;
  // The workers of haproxy are in the process group of its master.
  const restart = `to restart it, run \`kill -KILL -PID\` on ${name}, with the pid in run/ingress.pid of the data directory`;
  return {
    id: `proxy/${name}`,
    type: "ProxyFailing",
    severity: "Critical",
    summary: `the ingress proxy of ${name} does not respond`,
    reason: `requests for host names fail if they arrive at ${name}`,
    fix: fault?.fix ?? restart,
    cause: fault?.id,
    delayMs: DELAY_MS.proxy,
  };
}

/** A starved CPU needs a person only once it causes another finding. Its alert then lasts as long as the load. */
export function withoutHarmlessLoad({ raised }: Context, findings: readonly Finding[]): Finding[] {
  const causes = new Set(findings.map(({ cause }) => cause));
  return findings.filter(({ id, type }) => type !== "CpuStarved" || raised.has(id) || causes.has(id));
}

/** Compares each clock with the median, so the controller's own clock counts no more than any other. */
function clockFindings(machines: readonly (readonly [string, Evidence])[]): Finding[] {
  const median = machines.map(([, { offsetMs }]) => offsetMs).toSorted((a, b) => a - b)[machines.length >> 1]!;
  const odd = machines.flatMap(([name, { offsetMs }]) => {
    const skew = SKEWS.find(({ ms }) => Math.abs(offsetMs - median) > ms);
    return skew ? { name, reason: skew.reason, direction: offsetMs > median ? "ahead of" : "behind" } : [];
  });
  const finding = (id: string, summary: string, reason: string, where: string): Finding => {
    const fix = `synchronize the clock of ${where}, for example with \`timedatectl set-ntp true\``;
    return { id, type: "ClockWrong", severity: "Warning", summary, reason, fix, delayMs: DELAY_MS.clock };
  };
  if (odd.length > 0 && 2 * odd.length >= machines.length) {
    const all = listed(machines.map(([name]) => name).toSorted());
    return [finding("clocks", `the clocks of ${all} differ`, odd[0]!.reason, "each machine")];
  }
  return odd.map(({ direction, name, reason }) =>
    finding(`clock/${name}`, `the clock of ${name} is ${direction} the others`, reason, name),
  );
}

/**
 * Returns one finding for a node that is part of several broken paths, and one for each other path. A ping needs both
 * directions, so a path has none.
 */
function pathFindings({ evidence, raised, timers }: Context): Finding[] {
  const keys = [...evidence].flatMap(([name, { brokenPaths }]) =>
    brokenPaths.map((peer) => [name, peer].toSorted().join("/")),
  );
  // The timers belong to the paths, so that they continue if the grouping changes.
  const isKnown = (key: string): boolean => [key, ...key.split("/")].some((one) => raised.has(`network/${one}`));
  let paths = [...new Set(keys)].toSorted().map((key) => key.split("/"));
  const findings: Finding[] = [];
  const confirmed = paths.filter(
    (path) => timers.hasLasted(`path/${path.join("/")}`, DELAY_MS.path) || isKnown(path.join("/")),
  );
  while (paths.length > 0) {
    const ends = [...Map.groupBy(paths.flat(), (name) => name).values()].toSorted((a, b) => b.length - a.length)[0]!;
    const names = ends.length > 1 ? [ends[0]!] : paths[0]!;
    const own = paths.filter((path) => path.includes(names[0]!));
    paths = paths.filter((path) => !own.includes(path));
    if (!own.some((path) => confirmed.includes(path))) continue;
    const where = names.length === 1 ? `of ${names[0]}` : `between ${listed(names)}`;
    findings.push({
      id: `network/${names.join("/")}`,
      type: "NetworkBroken",
      severity: "Critical",
      summary: `the network ${where} is broken`,
      reason: `packets between ${names.length === 1 ? "it and several other nodes" : "their pods"} are lost`,
      fix: `repair the network ${where}; \`tri doctor\` on a node shows if a firewall drops the packets`,
      delayMs: 0,
    });
  }
  return findings;
}

function uncheckedFinding(name: string, paths: readonly Finding[]): Finding {
  return {
    id: `monitor/${name}`,
    type: "MachineUnchecked",
    severity: "Warning",
    summary: `the health of ${name} is unknown`,
    reason: "it runs, but its monitor no longer responds to the leading server",
    fix: `run \`tri doctor\` on ${name}, and check its network to the servers`,
    cause: faultOf(paths, name, ["NetworkBroken"])?.id,
    delayMs: DELAY_MS.silence,
  };
}

/** The faults of a machine that explain the failure of its node or its server. */
export const MACHINE_CAUSES = ["DiskFailing", "ClockWrong", "ProcessFailing", "CpuStarved"];

/** Returns the first fault of a machine that has one of the `types`. Their ids end with the names of machines. */
export function faultOf<T extends Pick<Alert, "id" | "type">>(
  faults: readonly T[],
  machine: string,
  types: readonly string[],
): T | undefined {
  const own = faults.filter(({ id, type }) => types.includes(type) && id.split("/").includes(machine, 1));
  return own.toSorted((a, b) => types.indexOf(a.type) - types.indexOf(b.type))[0];
}
