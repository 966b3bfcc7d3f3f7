import { existsSync, mkdirSync, readFileSync, readdirSync } from "node:fs";
import { STORE_DAMAGE_FILE, type StoreDamage, TriremeError, parseStoreDamage } from "@trireme/base";
import { type ServerAddress, createSigningKey, mkdirPrivate, writePrivateFile } from "@trireme/pki";
import { withUntrustedFile } from "@trireme/system";
import { processesIn, signalProcess } from "./cgroups.ts";
import { type HostFile, hasHadStore } from "./host-file.ts";
import { type Machine, isNode } from "./machine.ts";
import { containerdConfig, findRuntime } from "./processes/containerd-config.ts";
import { withDropIns } from "./processes/containerd-drop-ins.ts";
import { prepareContainerd } from "./processes/containerd-launch.ts";
import { canPreloadJemalloc } from "./processes/jemalloc.ts";
import { isOutdated } from "./processes/outdated.ts";
import { readLivePid } from "./processes/process-id.ts";
import {
  type Programs,
  childrenBeforeJoin,
  childrenOf,
  dutiesOf,
  serversFileOf,
  walDirOf,
} from "./processes/processes.ts";
import { withUsableSandboxes } from "./processes/sandbox.ts";
import type { SupervisorSpec } from "./processes/supervisor-spec.ts";
import { runtimeReleases } from "./required-programs.ts";

/** Reads `host.json`; undefined if this machine has not joined a cluster. */
export function readHostFile(dir: string): HostFile | undefined {
  const path = `${dir}/host.json`;
  if (!existsSync(path)) return undefined;
  const text = readFileSync(path, "utf8");
  try {
    return JSON.parse(text) as HostFile;
  } catch (cause) {
    throw new TriremeError("Invalid", `${path} is not valid JSON: ${String(cause)}`, { cause });
  }
}

/** Whether the store of the server with this data directory has a WAL. */
export function hasLog(dir: string): boolean {
  const wal = walDirOf({ dir });
  return existsSync(wal) && readdirSync(wal).some((name) => name.endsWith(".wal"));
}

/** Whether a server has lost its store, and with it the votes and entries that its member has acknowledged. */
export function hasLostStore(dir: string): boolean {
  const file = readHostFile(dir);
  return file !== undefined && hasHadStore(file) && !hasLog(dir);
}

/** Returns the damage that the store of a server has recorded, or that it will find because its files are missing. */
export function storeDamage(dir: string): StoreDamage | undefined {
  try {
    const text = withUntrustedFile(`${dir}/store/${STORE_DAMAGE_FILE}`, (content) => content);
    if (text !== undefined) return parseStoreDamage(text);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "EACCES") throw thrown;
    // The store owns the folder, and may have left a link or a pipe.
    return parseStoreDamage("");
  }
  return hasLostStore(dir) ? { cause: `${dir}/store is missing or empty`, state: "Replacing" } : undefined;
}

/** Returns the last known server list, falling back to the list from the join response. */
export function knownServers(dir: string, file: HostFile): readonly ServerAddress[] {
  const path = serversFileOf({ dir });
  if (!existsSync(path)) return file.servers;
  return JSON.parse(readFileSync(path, "utf8")) as ServerAddress[];
}

/** Writes `host.json`. The machine's keys and certificates must already be on disk. */
export function writeHostFile(dir: string, file: HostFile): void {
  writePrivateFile(`${dir}/host.json`, `${JSON.stringify(file, null, 2)}\n`);
}

/** Returns the private key that identifies this machine, creating it if necessary. */
export async function ensureHostKey(dir: string): Promise<string> {
  const path = `${dir}/pki/host.key`;
  if (!existsSync(path)) writePrivateFile(path, await createSigningKey());
  return readFileSync(path, "utf8");
}

/**
 * Writes the files that the machine's processes read at start, all derived from its host file. Returns whether the
 * supervisor's spec has changed.
 */
export function writeRunFiles(host: Machine, file: HostFile | undefined, programs: Programs): boolean {
  for (const dir of ["run", "log"]) mkdirPrivate(`${host.dir}/${dir}`);
  if (isNode(host)) {
    for (const dir of ["containerd/certs.d", "containerd/conf.d", "cni"])
      mkdirSync(`${host.dir}/${dir}`, { recursive: true });
    configureContainerd(host);
  }
  const hasJemalloc = file !== undefined && canPreloadJemalloc(programs.node);
  const installed = { ...programs, hasJemalloc, ...(isNode(host) && { runtimeReleases: runtimeReleases() }) };
  const children = file === undefined ? childrenBeforeJoin(host) : childrenOf(file, host, installed);
  const spec: SupervisorSpec = {
    name: host.name,
    children: withUsableSandboxes(children, programs),
    ...(file && dutiesOf(file, host, programs)),
  };
  return writeIfChanged(specFileOf(host), `${JSON.stringify(spec, null, 2)}\n`);
}

/**
 * containerd reads its configuration only at start, so a change terminates it. Its containers keep running. If its
 * program changes too, that is left to an upgrade: the supervisor would now start the old one with the new file.
 */
function configureContainerd(host: Machine): void {
  const path = `${host.dir}/containerd/config.toml`;
  const config = withDropIns(containerdConfig(host, findRuntime()), `${host.dir}/containerd/conf.d`);
  if (existsSync(path)) rejectDowngrade(host, readFileSync(path, "utf8"), config);
  prepareContainerd(host);
  const [child] = childrenBeforeJoin(host);
  if (!writeIfChanged(path, config) || isOutdated(child!)) return;
  const running = readLivePid(child!.pidFile);
  if (running !== undefined) signalProcess(running.pid, "SIGTERM");
}

/**
 * containerd 1 opens the data of containerd 2, but cannot connect to its shims. The agent would start each container
 * a second time, on the same volumes.
 */
function rejectDowngrade({ cgroup, name }: Machine, previous: string, config: string): void {
  const isLegacy = (text: string): boolean => /^version = 2$/m.test(text);
  if (isLegacy(previous) || !isLegacy(config) || processesIn(`${cgroup}/pods`).size === 0) return;
  throw new TriremeError("Conflict", `containerd 1 cannot take over the pods that containerd 2 runs on "${name}"`, {
    fix: "keep containerd 2, or stop all pods first: reboot the machine, or run `tri local down` for a local cluster",
  });
}

export function readSupervisorSpec(host: Machine): SupervisorSpec {
  return JSON.parse(readFileSync(specFileOf(host), "utf8")) as SupervisorSpec;
}

/** Returns the path of the machine's supervisor spec file. */
export function specFileOf(host: Machine): string {
  return `${host.dir}/supervisor.json`;
}

/** Writes a file with mode 0600 if its content differs. Returns whether the file was written. */
export function writeIfChanged(path: string, content: string): boolean {
  if (existsSync(path) && readFileSync(path, "utf8") === content) return false;
  writePrivateFile(path, content);
  return true;
}
