import { accessSync, constants, readFileSync } from "node:fs";
import { cgroupRoots } from "@trireme/machine";
import { tryProgramSync } from "@trireme/system";

/** The reason why a process cannot run containers. */
export interface Obstacle {
  readonly cause: string;
  readonly fix: string;
}

/** Bit numbers from capabilities(7). A container's root lacks both by default. */
const CAPABILITIES = { CAP_SYS_ADMIN: 21n, CAP_NET_ADMIN: 12n };

const PRIVILEGED = "start this container with --privileged, or use a virtual machine";

/** Returns why this process cannot create namespaces, cgroups and containers, or undefined. Changes nothing. */
export function containerObstacle(): Obstacle | undefined {
  if (process.platform !== "linux") return { cause: "this machine does not run Linux", fix: "use a Linux machine" };
  if (process.getuid?.() !== 0) return { cause: "this user is not root", fix: "use sudo" };
  const effective = BigInt(`0x${/^CapEff:\s*(\w+)/m.exec(readFileSync("/proc/self/status", "utf8"))![1]}`);
  const missing = Object.entries(CAPABILITIES).flatMap(([name, bit]) => ((effective >> bit) & 1n ? [] : name));
  if (missing.length > 0) return { cause: `root lacks ${missing.join(" and ")}`, fix: PRIVILEGED };
  const cgroups = cgroupRoots();
  if (cgroups.length === 0) return { cause: "no cgroups are mounted", fix: "mount -t cgroup2 none /sys/fs/cgroup" };
  const readOnly = [...cgroups, "/proc/sys/net/ipv4/ip_forward"].find((path) => !isWritable(path));
  if (readOnly !== undefined) return { cause: `${readOnly} is not writable`, fix: PRIVILEGED };
  // Seccomp, AppArmor and sandboxes deny what the capabilities permit. A missing program is reported elsewhere.
  const { code, stderr, error } = tryProgramSync(["unshare", "--mount", "--net", "true"]);
  return code !== 0 && !error
    ? { cause: `namespaces cannot be created (${stderr.trim()})`, fix: PRIVILEGED }
    : undefined;
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false; // Read-only, or owned by another user namespace.
  }
}
