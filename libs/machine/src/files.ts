import { existsSync, mkdirSync, readFileSync, readdirSync } from "node:fs";
import { STORE_DAMAGE_FILE, type StoreDamage, TriremeError, parseStoreDamage } from "@trireme/base";
import { type ServerAddress, createSigningKey, mkdirPrivate, writePrivateFile } from "@trireme/pki";
import { withUntrustedFile } from "@trireme/system";
import { signalProcess } from "./cgroups.ts";
import { type HostFile, hasHadStore } from "./host-file.ts";
import { type Machine, isNode } from "./machine.ts";
import { containerdConfig, findRuntime } from "./processes/containerd-config.ts";
import { withDropIns } from "./processes/containerd-drop-ins.ts";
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
import { writeUsernsRuntime } from "./processes/userns-runtime.ts";

/** Reads `host.json`; undefined if this machine has not joined a cluster. */
export function readHostFile(dir: string): HostFile | undefined {
  const path = `${dir}/host.json`;
  if (!existsSync(path)) return undefined;
  try {
    return JSON.parse(readFileSync(path, "utf8")) as HostFile;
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
  const children = file === undefined ? childrenBeforeJoin(host) : childrenOf(file, host, programs);
  const spec: SupervisorSpec = {
    name: host.name,
    children: withUsableSandboxes(children, programs),
    ...(file && dutiesOf(file, host, programs)),
  };
  return writeIfChanged(specFileOf(host), `${JSON.stringify(spec, null, 2)}\n`);
}

/** containerd reads its configuration only at start, so a change terminates it. Its containers keep running. */
function configureContainerd(host: Machine): void {
  writeUsernsRuntime(host.dir);
  const config = withDropIns(containerdConfig(host, findRuntime()), `${host.dir}/containerd/conf.d`);
  if (!writeIfChanged(`${host.dir}/containerd/config.toml`, config)) return;
  const running = readLivePid(`${host.dir}/run/containerd.pid`);
  if (running !== undefined) signalProcess(running.pid, "SIGTERM");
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
