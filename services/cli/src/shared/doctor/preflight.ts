import { existsSync, readdirSync } from "node:fs";
import { dirname } from "node:path";
import { DATA_DIR, ALLOW_LIST_FILES, type Machine, inspectPrograms, readHostFile } from "@trireme/machine";
import type { HostRole } from "@trireme/pki";
import { CliError, type Problem, cliError } from "../errors/problem.ts";
import type { Progress } from "../progress.ts";
import { freeBytes, requiredPorts } from "./facts.ts";
import {
  type RequiredPort,
  describeIngressPort,
  describePort,
  listenError,
  takenIngressPorts,
  takenPorts,
} from "./ports.ts";
import { installAdvice, installCommand, readSystem } from "./programs.ts";
import { requireRootFor } from "./root.ts";

/** The minimum for keys, logs and an empty store. `doctor` checks for the space needed in normal operation. */
const MIN_FREE_MIB = 16;

/**
 * Throws if a machine's processes would crash-loop. On a machine that has already joined it checks only the programs,
 * because the machine must supervise its other processes even if one cannot start.
 */
export async function checkFirstStart(host: Machine, isJoining: boolean, progress: Progress): Promise<void> {
  const role = host.withNode === true ? undefined : host.role;
  if (role !== "server") requireRootFor("a node");
  requirePrograms(role);
  if (readHostFile(host.dir) !== undefined) return;
  requireOwnFolder(host.dir);
  requireSpace(host.dir);
  // Skip this when joining, because the server then checks the address.
  if (!isJoining && (await listenError(0, host.address)) === "EADDRNOTAVAIL") {
    throw cliError("address-not-local", `no interface has the address ${host.address}`, {
      place: `--address ${host.address}`,
    });
  }
  await requirePorts(host.dir, requiredPorts(role), host.address);
  if (role === "server") return;
  for (const { message, fix } of (await takenIngressPorts(host.dir, host.address)).map(describeIngressPort)) {
    progress.note(`warning: port ${message}; ${fix}`);
  }
}

/** Throws if a program that a role needs is missing or too old. Without a role, checks the programs of both. */
export function requirePrograms(role: HostRole | undefined): void {
  const problems = inspectPrograms(role).flatMap((program): Problem[] => {
    if (program.problem === undefined) return [];
    const fix = installCommand(program, readSystem()) ?? installAdvice(program);
    return [{ id: "missing-program", place: program.name, message: program.problem, fix }];
  });
  if (problems.length > 0) throw new CliError(problems);
}

/** Throws if a new data directory has files of the user, which `uninstall --purge` would delete. */
function requireOwnFolder(dir: string): void {
  // An interrupted first start leaves keys.
  if (dir.startsWith(`${dirname(DATA_DIR)}/`) || !existsSync(dir) || existsSync(`${dir}/pki`)) return;
  const other = readdirSync(dir).find((name) => name !== "lost+found" && name !== ALLOW_LIST_FILES.trusted);
  if (other === undefined) return;
  throw cliError("usage", `the data directory of a new machine must be empty, but it contains ${other}`, {
    place: dir,
    fix: `use a folder of its own: --data-dir ${dir}/trireme`,
  });
}

export function requireSpace(dir: string): void {
  const free = Math.floor(freeBytes(dir) / 1024 ** 2);
  if (free >= MIN_FREE_MIB) return;
  throw cliError("disk-full", `no space left: ${free} MiB are free, and a start needs ${MIN_FREE_MIB} MiB`, {
    place: dir,
  });
}

/** Throws if a process that does not belong to `dir` listens on one of the ports. */
export async function requirePorts(dir: string, ports: readonly RequiredPort[], address: string): Promise<void> {
  const problems = (await takenPorts(dir, ports, address))
    .filter(({ listener }) => listener?.isOwn !== true)
    .map((taken): Problem => ({ id: "port-in-use", place: `${address}:${taken.port}`, ...describePort(taken) }));
  if (problems.length > 0) throw new CliError(problems);
}
