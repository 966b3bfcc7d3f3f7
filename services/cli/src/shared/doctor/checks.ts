import { BACKUP_GATEWAY_PORT } from "@trireme/api";
import {
  type Firewall,
  type InstalledProgram,
  type KernelProblem,
  type Ranges,
  type Version,
  isOlder,
  versionOf,
} from "@trireme/machine";
import { rejoinCommands } from "../addresses/move.ts";
import type { DamageReport } from "../addresses/store-damage.ts";
import type { Route } from "../addresses/ranges.ts";
import { checkFencing } from "./fencing.ts";
import { checkInstallation, checkRanges, dataDirFlag, isUp, leftovers, restartCommand } from "./installation-checks.ts";
import type { Installation } from "./installation.ts";
import { type MemberFact, checkDamage, checkQuorum } from "./quorum.ts";
import { type NetworkFact, checkNetwork } from "./network-checks.ts";
import { type TakenPort, describeIngressPort, describePort } from "./ports.ts";
import type { Obstacle } from "./privileges.ts";
import { checkEscapes } from "./escapes.ts";
import { type System, installAdvice, installCommand } from "./programs.ts";
import { type PerimeterFact, checkPerimeter } from "./perimeter.ts";
import { type CheckResult, fail, ok, warn } from "./result.ts";
import { type SecurityModules, checkSecurityModules } from "./security-modules.ts";

/** A server of the cluster, as seen from this machine. */
export interface ServerFact {
  readonly name: string;
  readonly address: string;
  /** HTTP status of `/readyz`; undefined if the request failed. */
  readonly readyStatus?: number | undefined;
  /** Why the request failed. */
  readonly problem?: string | undefined;
  /** The server's clock minus this machine's. */
  readonly clockSkewMs?: number | undefined;
  /** Whether a connection from this node to the port of the backup gateway gets no response. */
  readonly isGatewayBlocked?: boolean;
}

/** Observed state of a machine. */
export interface Facts {
  /** The data directory. */
  readonly dir: string;
  readonly kernel: string;
  /** What the kernel lacks for a node. Undefined if that was not checked. */
  readonly features?: readonly KernelProblem[] | undefined;
  readonly isRoot: boolean;
  /** Why this process cannot run a node. */
  readonly obstacle?: Obstacle | undefined;
  /** Available cgroup controllers, v1 and v2 combined. */
  readonly cgroupControllers: ReadonlySet<string>;
  readonly securityModules: SecurityModules;
  readonly system: System;
  readonly programs: readonly InstalledProgram[];
  /** Required ports that are in use. */
  readonly takenPorts: readonly TakenPort[];
  /** Ports 80 and 443 of a node, if other programs listen on them. */
  readonly takenIngressPorts: readonly TakenPort[];
  /** Median duration of a 4 KiB write and its fsync in the data directory. */
  readonly fsyncMs: number | undefined;
  readonly freeBytes: number;
  readonly servers: readonly ServerFact[];
  readonly certificates: readonly { readonly file: string; readonly daysLeft: number; readonly isEarly?: boolean }[];
  /** The members of the store. Set on a running server. */
  readonly members?: readonly MemberFact[] | undefined;
  /** The ranges of the machine's cluster, or the intended ones. */
  readonly ranges: Ranges;
  /** Undefined if `ip` is not installed. */
  readonly routes: readonly Route[] | undefined;
  /** Number of pods that fencing keeps killed. */
  readonly fencedPods?: number;
  /** Whether the Service proxy's rules are in the kernel. */
  readonly hasRules: boolean;
  readonly firewalls: readonly Firewall[];
  /** Set on a running machine. */
  readonly perimeter?: PerimeterFact | undefined;
  /** Undefined until the machine has joined a cluster. */
  readonly installation?: Installation | undefined;
  /** Set on a running node. */
  readonly network?: NetworkFact | undefined;
  /** Set on a server that was removed from its cluster. */
  readonly removed?: { readonly reason: string; readonly remedy: string } | undefined;
  readonly damage?: DamageReport | undefined;
}

/** The oldest kernel with the required cgroup and nftables features, and the oldest tested one. */
const KERNEL_MIN: Version = [5, 4];
const KERNEL_TESTED: Version = [5, 10];
const CONTROLLERS = ["cpu", "memory", "pids"] as const;
/**
 * Fsync latency thresholds. Votes and commits wait for fsync, so a disk that is slow relative to the 100 ms heartbeat
 * interval causes leader elections.
 */
const FSYNC_WARN_MS = 10;
const FSYNC_FAIL_MS = 250;
/** Free space thresholds. The store's log and snapshots can use 1 GiB, and images need more. */
const FREE_WARN_BYTES = 5 * 1024 ** 3;
const FREE_FAIL_BYTES = 512 * 1024 ** 2;
/** Clock skew at which the check warns. Skew affects log timestamps and certificates, but not leases. */
const SKEW_WARN_MS = 1_000;
/** Clock skew at which the check fails. Certificates are backdated by only ten minutes. */
const SKEW_FAIL_MS = 5 * 60_000;
const EXPIRY_WARN_DAYS = 30;

export function checkFacts(facts: Facts): CheckResult[] {
  const { installation } = facts;
  // Servers do not respond to a machine that is down, and the fix for that is another one.
  const isDown = facts.removed !== undefined || (installation !== undefined && !isUp(installation));
  const servers = isDown ? [] : facts.servers;
  const quorum = checkQuorum(facts.members ?? [], `tri server recover${dataDirFlag(facts.dir)}`);
  return [
    checkRoot(facts),
    checkKernel(facts),
    ...checkFeatures(facts),
    checkCgroups(facts),
    ...checkSecurityModules(facts.securityModules, facts.programs.find(({ name }) => name === "containerd")?.release),
    ...facts.programs.map((program) => checkProgram(program, facts.system)),
    ...checkPorts(facts),
    ...checkIngressPorts(facts),
    checkFsync(facts),
    checkSpace(facts),
    ...(facts.routes === undefined ? [] : checkRanges(facts.ranges, facts.routes, installation === undefined)),
    ...checkState(facts),
    ...checkPerimeter(facts.perimeter),
    ...checkDamage(facts.damage),
    ...checkFencing(facts.fencedPods),
    ...servers.flatMap((server) => checkServer(server, installation, quorum.length === 0)),
    ...servers.flatMap(checkGateway),
    ...quorum,
    ...facts.certificates.map(checkCertificate),
    ...checkTraffic(facts),
  ];
}

function checkState({ dir, hasRules, installation, removed, servers, takenPorts }: Facts): CheckResult[] {
  const file = installation?.file;
  const others = servers.filter(({ name }) => name !== file?.name);
  const via = others.find(({ readyStatus }) => readyStatus === 200);
  if (removed !== undefined) {
    const remedy = file && `join it again:\n${rejoinCommands({ dir, address: file.address }, file, via)}`;
    return [fail("membership", `${removed.reason}, or left out of its recovery`, remedy ?? removed.remedy)];
  }
  if (installation !== undefined) return checkInstallation(installation, hasRules);
  const isOtherNode = takenPorts.some(({ listener }) => listener?.name === "node-agent" && !listener.isOwn);
  return hasRules && !isOtherNode ? [leftovers(dir)] : [];
}

function checkFeatures({ features }: Facts): CheckResult[] {
  if (features === undefined) return [];
  if (features.length === 0) return [ok("kernel features", "modules and sysctls are available")];
  return features.map(({ command, message, modules }) => {
    const remedy = "load them; if they are not installed, install the modules of this kernel, or a standard kernel";
    return fail("kernel features", message, modules.length > 0 ? remedy : "set it", command);
  });
}

/** On a node, packets show whether its firewalls are open. */
function checkTraffic({ features = [], firewalls, installation, network, programs }: Facts): CheckResult[] {
  if (installation === undefined || !isUp(installation)) return [];
  if (network === undefined) {
    return firewalls.map(({ isOpen, name }) =>
      isOpen
        ? ok("firewall", `${name} is open for the cluster`)
        : fail(
            "firewall",
            `${name} lacks Trireme's rules`,
            "see control.log, or restart",
            restartCommand(installation),
          ),
    );
  }
  if ("error" in network && network.error.code === "BadGateway") {
    const remedy = "accept traffic on the loopback device in each chain that filters input (nft list ruleset)";
    return [fail("firewall", network.error.message, remedy, "iptables -I INPUT -i lo -j ACCEPT")];
  }
  const agent = installation.running.get("agent");
  // The supervisor starts a new agent. Pods keep running.
  const restart = agent === undefined ? restartCommand(installation) : `kill -KILL ${agent}`;
  const isExplained = features.length > 0 || programs.some(({ problem }) => problem !== undefined);
  return checkNetwork(network, { firewalls, restart, isExplained });
}

function checkRoot({ isRoot, obstacle }: Facts): CheckResult {
  if (isRoot) return obstacle === undefined ? ok("user", "root") : fail("user", obstacle.cause, obstacle.fix);
  return {
    level: "fail",
    check: "user",
    message: "not root",
    remedy: "use sudo: network namespaces, cgroups and containers require root",
  };
}

function checkKernel({ kernel }: Facts): CheckResult {
  const version = versionOf(kernel);
  const remedy = "install a newer kernel, e.g. that of Debian 12";
  if (version === undefined || isOlder(version, KERNEL_MIN))
    return { level: "fail", check: "kernel", message: kernel, remedy };
  if (isOlder(version, KERNEL_TESTED))
    return { level: "warn", check: "kernel", message: `${kernel}, not tested`, remedy };
  return ok("kernel", kernel);
}

function checkCgroups({ cgroupControllers }: Facts): CheckResult {
  const missing = CONTROLLERS.filter((name) => !cgroupControllers.has(name));
  if (missing.length === 0) return ok("cgroups", CONTROLLERS.join(", "));
  const message = `missing controllers: ${missing.join(", ")}`;
  const remedy =
    "mount cgroup v2, or every controller of v1; some cloud images need the kernel parameter cgroup_enable=memory";
  return { level: "fail", check: "cgroups", message, remedy };
}

function checkProgram(program: InstalledProgram, system: System): CheckResult {
  const { name, path, found, problem } = program;
  const [escapes] = checkEscapes(name, program.release);
  if (problem === undefined) return escapes ?? ok(name, found === undefined ? path! : `${path} ${found.join(".")}`);
  return fail(name, problem, installAdvice(program), installCommand(program, system));
}

function checkPorts({ takenPorts }: Facts): CheckResult[] {
  if (takenPorts.length === 0) return [ok("ports", "available")];
  return takenPorts.map((taken) => {
    const { message, fix } = describePort(taken);
    const { isOwn, cluster } = taken.listener ?? {};
    // A local cluster listens only on loopback, so it does not conflict with a machine's address.
    if (isOwn === true || cluster !== undefined) return ok("ports", message);
    return { level: taken.listener?.isTrireme === true ? "warn" : "fail", check: "ports", message, remedy: fix };
  });
}

function checkIngressPorts({ network, takenIngressPorts }: Facts): CheckResult[] {
  const paths = network === undefined || "error" in network ? [] : network.paths;
  const hasIngress = paths.some(({ path, status }) => path === "client to Ingress" && status !== "skipped");
  return takenIngressPorts.map((taken) => {
    const { message, fix } = describeIngressPort(taken);
    return { level: hasIngress ? "fail" : "warn", check: "ports", message, remedy: fix };
  });
}

function checkFsync({ fsyncMs, installation, isRoot }: Facts): CheckResult {
  const check = "disk sync";
  if (fsyncMs === undefined && installation?.status.disk) return { level: "skip", check, message: "the disk fails" };
  if (fsyncMs === undefined && !isRoot) return { level: "skip", check, message: "needs root" };
  if (fsyncMs === undefined)
    return { level: "fail", check, message: "cannot write to the data directory", remedy: "check --data-dir" };
  const message = `${fsyncMs.toFixed(1)} ms`;
  const remedy = "every write to the store waits for fsync: put the data directory on a dedicated SSD";
  if (fsyncMs > FSYNC_FAIL_MS) return { level: "fail", check, message, remedy };
  return fsyncMs > FSYNC_WARN_MS ? { level: "warn", check, message, remedy } : ok(check, message);
}

function checkSpace({ freeBytes }: Facts): CheckResult {
  const check = "disk space";
  const message = `${(freeBytes / 1024 ** 3).toFixed(1)} GiB free`;
  const remedy = "free some space: on a full disk no object can be created, and pods are evicted";
  if (freeBytes < FREE_FAIL_BYTES) return { level: "fail", check, message, remedy };
  return freeBytes < FREE_WARN_BYTES ? { level: "warn", check, message, remedy } : ok(check, message);
}

function checkServer(server: ServerFact, installation: Installation | undefined, hasQuorum: boolean): CheckResult[] {
  const { name, address, readyStatus, problem, clockSkewMs } = server;
  const check = `server ${name}`;
  if (readyStatus === undefined) {
    const message = `${address} is not responding: ${problem ?? "unknown error"}`;
    if (installation?.file.name === name) {
      return [
        fail(check, message, `see ${installation.dir}/log/control.log, or restart`, restartCommand(installation)),
      ];
    }
    const isRemovable = hasQuorum && installation?.servers.length !== 1;
    const remedy = `check that it runs and that ${address}:6443 is open`;
    return [
      fail(check, message, isRemovable ? `${remedy}; if it has failed permanently: tri server remove ${name}` : remedy),
    ];
  }
  const remedy = "see control.log and store.log in its data directory; a server needs a few seconds to start";
  const ready: CheckResult =
    readyStatus === 200
      ? ok(check, `${address} is ready`)
      : { level: "warn", check, message: `${address} is not ready`, remedy };
  return clockSkewMs === undefined ? [ready] : [ready, checkClock(name, clockSkewMs)];
}

function checkGateway({ address, isGatewayBlocked, name, readyStatus }: ServerFact): CheckResult[] {
  if (!isGatewayBlocked || readyStatus === undefined) return [];
  const message = `${address}:${BACKUP_GATEWAY_PORT} is blocked, which backups to a directory or bucket need`;
  const remedy = `allow TCP port ${BACKUP_GATEWAY_PORT} from the nodes in the firewalls of the server and its provider`;
  return [warn(`server ${name}`, message, remedy)];
}

/** Checks that a server has the programs for the setting `backup.repository`. `find` returns the path of one. */
export function checkBackupPrograms(
  repository: string,
  system: System,
  find: (name: string) => string | undefined,
): CheckResult[] {
  const needed = repository === "" ? [] : repository.startsWith("/") ? ["restic"] : ["restic", "rclone"];
  const problem = "not found, so this server cannot reach the backup repository";
  return needed
    .filter((name) => find(name) === undefined)
    .map((name) => checkProgram({ name, debianPackage: name, path: undefined, problem }, system));
}

function checkClock(name: string, skewMs: number): CheckResult {
  const check = `clock of ${name}`;
  const message = `${(skewMs / 1000).toFixed(1)} s difference`;
  const remedy = "synchronize both clocks with NTP (apt-get install systemd-timesyncd)";
  if (Math.abs(skewMs) > SKEW_FAIL_MS) return { level: "fail", check, message, remedy };
  return Math.abs(skewMs) > SKEW_WARN_MS ? { level: "warn", check, message, remedy } : ok(check, message);
}

function checkCertificate({ file, daysLeft, isEarly }: Facts["certificates"][number]): CheckResult {
  const check = `certificate ${file}`;
  const message = daysLeft < 0 ? `expired ${Math.ceil(-daysLeft)} days ago` : `${Math.floor(daysLeft)} days left`;
  const remedy =
    "check the clock (date -u). Machines renew their certificates when they start: restart this one " +
    "(systemctl restart trireme-server or trireme-agent, or tri up), and see agent.log or control.log";
  if (isEarly) return { level: "fail", check, message: "not valid yet", remedy };
  if (daysLeft < 0) return { level: "fail", check, message, remedy };
  return daysLeft < EXPIRY_WARN_DAYS ? { level: "warn", check, message, remedy } : ok(check, message);
}
