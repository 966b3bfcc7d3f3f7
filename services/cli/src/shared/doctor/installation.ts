import { existsSync, statSync } from "node:fs";
import { pollUntil, sleep } from "@trireme/base";
import type { MachineStatus } from "@trireme/contracts";
import {
  type ExcessWeight,
  type HostFile,
  type Machine,
  excessWeight,
  isNode,
  isWanted,
  processesIn,
  readLivePid,
  readSupervisorSpec,
  specFileOf,
  waitReady,
} from "@trireme/machine";
import type { ServerAddress } from "@trireme/pki";
import { tryProgram } from "@trireme/system";
import { queryMonitor } from "./monitor.ts";
import { listenError } from "./ports.ts";

/** Observed state of a machine that has joined a cluster. */
export interface Installation {
  readonly dir: string;
  readonly file: HostFile;
  readonly servers: readonly ServerAddress[];
  /** Set if the address of the host file is on no interface. `current` is that of the default route. */
  readonly moved?: { readonly current: string | undefined } | undefined;
  /** The systemd unit, if there is one. */
  readonly unit: string | undefined;
  readonly isSupervised: boolean;
  /** The pids of the machine's processes that are running, by name. */
  readonly running: ReadonlyMap<string, number>;
  /** The processes that are down or keep restarting, and the fault of a disk. */
  readonly status: MachineStatus;
  readonly hasPods: boolean;
  readonly weight: ExcessWeight | undefined;
}

/** A machine counts as starting for this long. */
const START_MS = 60_000;
const POLL_MS = 200;

export async function readInstallation(
  dir: string,
  file: HostFile,
  servers: readonly ServerAddress[],
  defaultAddress: () => Promise<string | undefined>,
): Promise<Installation> {
  const name = `trireme-${file.role === "server" ? "server" : "agent"}`;
  const unit =
    existsSync(`/etc/systemd/system/${name}.service`) && existsSync("/run/systemd/system") ? name : undefined;
  const host = { ...file, dir, cgroup: "" };
  const hasMoved = (await listenError(0, file.address)) === "EADDRNOTAVAIL";
  if (!hasMoved) await waitIfStarting(host, unit);
  const children = existsSync(specFileOf(host)) ? readSupervisorSpec(host).children : [];
  const flag = "--cgroup-parent=";
  const pods = children
    .flatMap(({ command }) => command)
    .find((part) => part.startsWith(flag))
    ?.slice(flag.length);
  const pids = children.map((child) => [child.name, readLivePid(child.pidFile)?.pid] as const);
  const running = new Map(pids.flatMap(([child, pid]) => (pid === undefined ? [] : [[child, pid]])));
  const { disk, restarting = [] } =
    (running.has("monitor") && !hasMoved ? await queryMonitor(file.address) : undefined) ?? {};
  const down = children.filter((one) => isWanted(one) && !running.has(one.name) && !restarting.includes(one.name));
  const hasPods = pods !== undefined && processesIn(pods).size > 0;
  return {
    dir,
    file,
    servers,
    unit,
    running,
    hasPods,
    moved: hasMoved ? { current: await defaultAddress() } : undefined,
    isSupervised: readLivePid(supervisorFile(dir)) !== undefined,
    status: { disk, restarting, down: down.map((one) => one.name), hasPods },
    weight: pods !== undefined && isNode(file) ? excessWeight(pods) : undefined,
  };
}

const supervisorFile = (dir: string): string => `${dir}/run/supervisor.pid`;

/** Waits for a machine that has just been started, so that its start is not reported as a fault. */
async function waitIfStarting(host: Machine, unit: string | undefined): Promise<void> {
  const path = supervisorFile(host.dir);
  const isRunning = (): boolean => readLivePid(path) !== undefined;
  const isSettled = async (): Promise<boolean> =>
    isRunning() || unit === undefined || (await tryProgram(["systemctl", "is-active", "--quiet", unit])).code !== 0;
  await pollUntil(isSettled, { intervalMs: POLL_MS, timeoutMs: START_MS });
  if (!isRunning()) return;
  const leftMs = statSync(path).mtimeMs + START_MS - Date.now();
  // The checks report why a machine is not ready.
  if (leftMs > 0) await Promise.race([waitReady(host).catch(() => undefined), sleep(Math.min(leftMs, START_MS))]);
}

/** Whether the rules of the Service proxy are in the kernel. */
export async function hasServiceRules(): Promise<boolean> {
  const listing = await tryProgram(["nft", "list", "chain", "ip", "trireme-proxy", "services"]).catch(() => undefined);
  return listing?.code === 0;
}
