import { accessSync, constants, statSync } from "node:fs";
import type { HostRole } from "@trireme/pki";
import { tryProgramSync } from "@trireme/system";
import { pinnedRuntime, runtimeFolders } from "./pinned-runtime.ts";

export type Version = readonly [major: number, minor: number];

/** A program of the operating system that a machine runs. */
export interface RequiredProgram {
  readonly name: string;
  readonly debianPackage: string;
  /** The role that needs it. Undefined for both. */
  readonly role?: HostRole;
  /** The oldest supported version, and the option that prints it. Undefined if another entry checks its package. */
  readonly version?: { readonly minimum: Version; readonly option: string };
}

/** A required program as it is installed. */
export interface InstalledProgram extends RequiredProgram {
  /** Undefined if it is not installed. */
  readonly path: string | undefined;
  /** Undefined if it does not print a version, like Debian's CNI plugins. */
  readonly found?: Version | undefined;
  /** The whole version, or that of Debian's package if the program prints it. */
  readonly release?: string | undefined;
  /** Why it cannot be used. */
  readonly problem?: string | undefined;
}

/** The folders that are searched after PATH, which lacks the sbin folders under `su` and cron. */
const PROGRAM_FOLDERS = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/** The folders of the CNI plugins on Debian, in upstream's archive, and on Fedora and SUSE. */
const CNI_FOLDERS = ["/usr/lib/cni", "/opt/cni/bin", "/usr/libexec/cni"];
const CNI_PLUGINS = ["bridge", "host-local", "loopback", "portmap"];
const CNI = "CNI plugins";

/** A version option returns in milliseconds; the margin is for a loaded machine. */
const VERSION_TIMEOUT_MS = 60_000;

const since = (major: number, minor: number, option = "--version") => ({ minimum: [major, minor] as const, option });

export const REQUIRED_PROGRAMS: readonly RequiredProgram[] = [
  { name: "nats-server", debianPackage: "nats-server", role: "server", version: since(2, 9) },
  { name: "containerd", debianPackage: "containerd", role: "node", version: since(1, 6) },
  { name: "containerd-shim-runc-v2", debianPackage: "containerd", role: "node" },
  { name: "ctr", debianPackage: "containerd", role: "node" },
  { name: "runc", debianPackage: "runc", role: "node", version: since(1, 1) },
  { name: CNI, debianPackage: "containernetworking-plugins", role: "node", version: since(1, 0) },
  { name: "haproxy", debianPackage: "haproxy", role: "node", version: since(2, 4, "-v") },
  { name: "nft", debianPackage: "nftables", role: "node", version: since(1, 0) },
  // The portmap plugin runs iptables.
  { name: "iptables", debianPackage: "iptables", role: "node", version: since(1, 8) },
  { name: "conntrack", debianPackage: "conntrack", role: "node", version: since(1, 4) },
  { name: "setpriv", debianPackage: "util-linux", role: "node", version: since(2, 33) },
  { name: "ip", debianPackage: "iproute2", version: since(5, 10, "-V") },
];

/** Returns the value of PATH without the pinned runtime, followed by the usual folders that it lacks. */
export function systemPath(path = process.env["PATH"] ?? ""): string {
  const skipped = ["", ...runtimeFolders()];
  return [...new Set([...path.split(":").filter((folder) => !skipped.includes(folder)), ...PROGRAM_FOLDERS])].join(":");
}

/** Returns {@link systemPath}, after the folder of the pinned runtime if that is in use. */
export function searchPath(path?: string): string {
  return [pinnedRuntime() ?? [], systemPath(path)].flat().join(":");
}

/** Returns the path of a program in the pinned runtime, on PATH or in the usual folders. */
export function findProgram(name: string, path = searchPath()): string | undefined {
  return path
    .split(":")
    .map((folder) => `${folder}/${name}`)
    .find(isExecutable);
}

/** Returns the first folder that has all CNI plugins of the pod network. containerd 1.x accepts only one folder. */
export function findCniFolder(
  folders = [pinnedRuntime()?.concat("/cni") ?? [], CNI_FOLDERS].flat(),
): string | undefined {
  return folders.find((folder) => CNI_PLUGINS.every((plugin) => isExecutable(`${folder}/${plugin}`)));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false; // Missing, or not accessible to this user.
  }
}

/** Inspects the programs of a role, or of both. */
export function inspectPrograms(role: HostRole | undefined): InstalledProgram[] {
  const needed = REQUIRED_PROGRAMS.filter((program) => role === undefined || (program.role ?? role) === role);
  return needed.map(inspectProgram);
}

/** Results by path. A local cluster needs containerd's version for each of its nodes. */
const inspected = new Map<string, InstalledProgram>();

/** Finds a program and checks its version. */
export function inspectProgram(program: RequiredProgram): InstalledProgram {
  const path = program.name === CNI ? findCniFolder()?.concat("/bridge") : findProgram(program.name);
  if (path === undefined) {
    const places = program.name === CNI ? CNI_FOLDERS.join(", ") : "PATH or in the usual folders";
    return { ...program, path, problem: `not found ${program.name === CNI ? "in" : "on"} ${places}` };
  }
  if (!inspected.has(path)) inspected.set(path, { ...program, path, ...checkVersion(program, path) });
  return inspected.get(path)!;
}

function checkVersion(
  { version }: RequiredProgram,
  path: string,
): Pick<InstalledProgram, "found" | "release" | "problem"> {
  if (version === undefined) return {};
  const { code, stdout, stderr, error } = tryProgramSync([path, version.option], { timeout: VERSION_TIMEOUT_MS });
  const [line = ""] = (error?.message ?? (stdout || stderr)).trim().split("\n");
  if (code !== 0) return { problem: `${path} does not run: ${line || `exit code ${code}`}` };
  const found = versionOf(line);
  if (found === undefined || !isOlder(found, version.minimum)) return { found, release: releaseOf(stdout) };
  return { found, problem: `${path} is version ${found.join(".")}, older than ${version.minimum.join(".")}` };
}

/** Returns the first version number in a text. */
export function versionOf(text: string): Version | undefined {
  const match = /(\d+)\.(\d+)/.exec(text);
  return match === null ? undefined : [Number(match[1]), Number(match[2])];
}

/** Returns the version that containerd or runc has printed. Debian's builds have that of the package as their commit. */
export function releaseOf(text: string): string | undefined {
  const [first, second] = text.match(/\d+\.\d+\.\d+[\w.+~-]*/g) ?? [];
  return second?.startsWith(`${first}-`) ? second : first;
}

/** Returns the releases of containerd, runc and Node, as `NAME=RELEASE,...`. */
export function runtimeReleases(): string {
  const programs = REQUIRED_PROGRAMS.filter(({ name }) => name === "containerd" || name === "runc");
  const releases = programs.map((program) => `${program.name}=${inspectProgram(program).release ?? ""}`);
  return [...releases, `node=${process.versions.node}`].join();
}

export function isOlder(a: Version, b: Version): boolean {
  return a[0] < b[0] || (a[0] === b[0] && a[1] < b[1]);
}
