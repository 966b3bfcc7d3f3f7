import { existsSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { TriremeError, pollUntil } from "@trireme/base";
import { type ChildSpec, findProgram, stopProcesses, writeIfChanged } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { cliError } from "../../../shared/errors/problem.ts";
import { runScript } from "../../../shared/shell.ts";
import type { ClusterPlan, HostPlan } from "../cluster-plan.ts";
import {
  UPLINK_DEVICE,
  UPLINK_NETWORK,
  type Uplink,
  connectHostScript,
  connectScript,
  disconnectScript,
  planUplink,
} from "./uplink-plan.ts";

const PROGRAM = "slirp4netns";
/** Startup timeout for slirp4netns, which usually starts within 50 ms. */
const START_MS = 30_000;
const POLL_MS = 50;

/** This file exists while the cluster's network is connected to the outside. */
export function uplinkFile(plan: ClusterPlan): string {
  return `${plan.dir}/uplink.json`;
}

/** Returns the settings of a connected cluster, otherwise undefined. */
export function readUplink(plan: ClusterPlan): Uplink | undefined {
  return existsSync(uplinkFile(plan)) ? (JSON.parse(readFileSync(uplinkFile(plan), "utf8")) as Uplink) : undefined;
}

/** Throws if this machine cannot run an online cluster. */
export function requireUplink(): void {
  const otherwise = "or start a cluster without a route to the outside: tri up --offline";
  if (findProgram(PROGRAM) === undefined) {
    throw cliError("missing-program", `${PROGRAM} connects the local cluster to the outside, and is not installed`, {
      place: "this machine",
      fix: `install the package ${PROGRAM}, ${otherwise}`,
    });
  }
  if (!existsSync("/dev/net/tun")) {
    throw new TriremeError("NotFound", "/dev/net/tun does not exist", { fix: `run \`modprobe tun\`, ${otherwise}` });
  }
}

/** Connects or disconnects the cluster's network, according to its mode. The network must exist. */
export async function applyUplink(plan: ClusterPlan): Promise<void> {
  if (!plan.shape.offline) {
    const uplink = planUplink(plan, process.env);
    writeIfChanged(uplinkFile(plan), `${JSON.stringify(uplink, null, 2)}\n`);
    await runScript(connectScript(plan, uplink));
  } else if (existsSync(uplinkFile(plan))) {
    await runScript(disconnectScript(plan));
    rmSync(uplinkFile(plan));
    await stopProcesses(plan.dir, ["uplink"]);
  }
}

/** Connects a host whose namespace was just created, if the cluster is connected. */
export async function connectHost(plan: ClusterPlan, host: HostPlan): Promise<void> {
  const uplink = readUplink(plan);
  if (uplink !== undefined) await runScript(connectHostScript(plan, host, uplink));
}

/** Returns the keeper's child spec for slirp4netns, which runs in the root network namespace. */
export function uplinkChild(plan: ClusterPlan): ChildSpec {
  // The sandbox contains only /etc and /run. On WSL and NixOS, resolv.conf is a link to another folder.
  const resolvConf = "/etc/resolv.conf";
  const fitsSandbox = !existsSync(resolvConf) || /^\/(etc|run)\//.test(realpathSync(resolvConf));
  return {
    name: "uplink",
    command: [
      // The sandbox unmounts everything in a copy of its mount namespace. Shared mounts would propagate that back.
      ...["unshare", "--mount", "--propagation=slave"],
      PROGRAM,
      `--cidr=${UPLINK_NETWORK.cidr}`,
      ...(fitsSandbox ? ["--enable-sandbox"] : []),
      "--enable-seccomp",
      "--netns-type=path",
      `/run/netns/${plan.fabric.netns}`,
      UPLINK_DEVICE,
    ],
    holdsConnections: true,
    needsFile: uplinkFile(plan),
    logFile: `${plan.dir}/log/uplink.log`,
    pidFile: `${plan.dir}/run/uplink.pid`,
  };
}

/** Waits until slirp4netns has opened the tap device. */
export async function waitForUplink(plan: ClusterPlan): Promise<void> {
  const message = `${PROGRAM} did not start in time`;
  const fix = `see ${uplinkChild(plan).logFile}`;
  const isUp = async (): Promise<boolean> =>
    (await runProgram(["ip", "-n", plan.fabric.netns, "link", "show", UPLINK_DEVICE])).includes("LOWER_UP");
  await pollUntil(isUp, { intervalMs: POLL_MS, timeoutMs: START_MS, message, fix });
}

/** Whether a running process has other proxy variables than the cluster's current ones. */
export function hasStaleProxies(plan: ClusterPlan, pid: number | undefined): boolean {
  if (pid === undefined) return false;
  const running = readFileSync(`/proc/${pid}/environ`, "utf8").split("\0");
  const wanted = Object.entries(readUplink(plan)?.proxyVariables ?? {}).map(([name, value]) => `${name}=${value}`);
  return !isDeepStrictEqual(new Set(running.filter((it) => /^(https?|no)_proxy=/i.test(it))), new Set(wanted));
}
