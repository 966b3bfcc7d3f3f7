/** Runs a process as a user of its own, in a root that has only its own files. See DESIGN.md. */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { dirname, isAbsolute, join } from "node:path";
import { tryProgramSync } from "@trireme/system";
import { pinnedRuntime } from "../pinned-runtime.ts";
import { findProgram } from "../required-programs.ts";
import type { ChildSpec, Sandbox } from "./supervisor-spec.ts";

/** User and group IDs. Neither Debian nor systemd allocates 65520 to 65533 (systemd.io/UIDS-GIDS). */
export const USERS = {
  control: 65_521,
  store: 65_522,
  nats: 65_523,
  dns: 65_524,
  // Packet filters match this group. It is among the dynamic users of systemd.
  ingress: 65_084,
  "udp-relay": 65_525,
  relay: 65_526,
  balancer: 65_527,
} as const;

/** A bind mount. `owned` also gives the files to the user. */
export type SandboxMount = readonly [source: string, target: string, mode: "ro" | "rw" | "owned"];

const SYSTEM = ["/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc", "/nix", "/sys"];
const CAPABILITY_BITS = { net_bind_service: 10n, sys_resource: 24n };
const DEVICES = ["/dev/null", "/dev/urandom"];
const RESOLV_CONF = "/etc/resolv.conf";
const CA_VARIABLES = ["SSL_CERT_FILE", "SSL_CERT_DIR", "NODE_EXTRA_CA_CERTS"];

/**
 * Takes the path of mount, a folder to assemble the root on, the user, three arguments per mount, `--` and the command.
 * The old root is detached, since its copies of the machine's mounts would keep disks and namespaces busy. The
 * command lines of other users may contain secrets, so /proc hides them where the kernel permits a new mount.
 */
const SCRIPT = `
mount=$1 root=$2 user=$3; shift 3; umask 022
$mount -n -t tmpfs -o size=256m,mode=755,nosuid sandbox "$root"
cd "$root"; mkdir -m 1777 tmp; mkdir old proc run
$mount -n --bind /run run
$mount -n -t proc -o ro,nosuid,hidepid=invisible proc proc 2>/dev/null || $mount -n --rbind -o ro,nosuid /proc proc
while [ "$1" != -- ]; do
  mode=$3
  [ "$mode" != owned ] || { chown -hR "$user:$user" "$1/."; mode=rw; }
  [ -e ".$2" ] || if [ -d "$1" ]; then mkdir -p ".$2"; else mkdir -p ".\${2%/*}"; : >".$2"; fi
  $mount -n --rbind -o "$mode,nosuid" "$1" ".$2"
  shift 3
done
shift; pivot_root . old; umount -n -l /old
exec "$@"`;

/**
 * Returns a command line that runs `command` in the sandbox, with the same pid. `mounts` are added to the system's
 * folders and the programs. `scratch` is an existing folder that the command does not need.
 */
export function sandboxed(
  command: readonly string[],
  { user, bundles, capability }: Pick<Sandbox, "user" | "bundles" | "capability">,
  mounts: readonly SandboxMount[],
  scratch: string,
): string[] {
  // The shell of busybox prefers its own mount and setpriv, which lack options.
  const [mount, setpriv, program] = ["mount", "setpriv", command[0]!].map((name) =>
    isAbsolute(name) ? name : (findProgram(name) ?? name),
  );
  const visible = [...SYSTEM, ...DEVICES].filter(existsSync).concat(neededBy(program!, bundles));
  const capabilities = capability !== undefined && hasCapability(capability) ? `-all,+${capability}` : "-all";
  return [
    ...["unshare", "--mount", "sh", "-ec", SCRIPT, "sh", mount!, scratch, `${user}`],
    ...visible.flatMap((path) => [path, path, "ro"]),
    ...mounts.flat(),
    ...["--", setpriv!, `--reuid=${user}`, `--regid=${user}`, "--clear-groups", "--no-new-privs"],
    ...["--bounding-set", "--inh-caps", "--ambient-caps"].map((set) => `${set}=${capabilities}`),
    ...["--", ...command],
  ];
}

function hasCapability(name: keyof typeof CAPABILITY_BITS): boolean {
  const [, mask] = /^CapBnd:\t(\w+)/m.exec(readFileSync("/proc/self/status", "utf8"))!;
  return ((BigInt(`0x${mask}`) >> CAPABILITY_BITS[name]) & 1n) === 1n;
}

/** Returns the paths outside the system's folders that a program reads. A checkout is often in a private folder. */
function neededBy(program: string, bundles: string | undefined): string[] {
  const resolved = (path: string): string => (existsSync(path) ? realpathSync(path) : path);
  const paths = [
    program,
    resolved(program),
    join(resolved(program), "../../lib"),
    bundles,
    // The control process prunes backups with restic, which a checkout may add to its runtime later.
    pinnedRuntime(),
    findProgram("restic"),
    dirname(resolved(RESOLV_CONF)),
    ...CA_VARIABLES.map((name) => process.env[name]),
  ].filter((path): path is string => path !== undefined && isAbsolute(path) && existsSync(path));
  return [...new Set(paths)].filter((path) => ![...SYSTEM, "/run"].some((top) => `${path}/`.startsWith(`${top}/`)));
}

/** The errors of a machine that lacks a privilege, a program or a feature of the kernel. */
const LACKS_SUPPORT =
  /not (?:permitted|found|exist|implemented|supported)|denied|superuser|ENOENT|no such|cannot find|option|invalid/i;
const PROBE_TIMEOUT_MS = 30_000;

let probed: { readonly obstacle: string | undefined } | undefined;

/**
 * Returns why this process cannot start the bundles in a sandbox. Tries once. A failure that may pass, such as a lack
 * of memory, is no obstacle: the supervisor retries each start.
 */
export function sandboxObstacle({ node, bundles }: { node: string; bundles: string }): string | undefined {
  if (process.getuid?.() !== 0) return "not root";
  if (probed === undefined) {
    const check = [node, "--check", `${bundles}/supervisor.mjs`];
    const command = sandboxed(
      check,
      { user: USERS.dns, bundles, capability: "net_bind_service" },
      [],
      `${bundles}/cli`,
    );
    const { code, stderr, error } = tryProgramSync(command, {
      env: { ...process.env, LC_ALL: "C" },
      timeout: PROBE_TIMEOUT_MS,
      killSignal: "SIGKILL",
    });
    const reason = error?.message ?? /^Error: (.*)/m.exec(stderr)?.[1] ?? stderr.split("\n")[0]!;
    probed = { obstacle: code !== 0 && LACKS_SUPPORT.test(reason) ? reason : undefined };
  }
  return probed.obstacle;
}

/** Removes the sandboxes if this machine cannot create them, as in a container without CAP_SYS_ADMIN. */
export function withUsableSandboxes(children: ChildSpec[], programs: { node: string; bundles: string }): ChildSpec[] {
  if (children.every(({ sandbox }) => sandbox === undefined) || sandboxObstacle(programs) === undefined)
    return children;
  return children.map((child) => ({ ...child, sandbox: undefined }));
}

/** Whether a running process is root, other than to enter its sandbox. */
export function runsAsRoot(pid: number): boolean {
  try {
    // In this order, since the process changes its user before its command line.
    const command = readFileSync(`/proc/${pid}/cmdline`, "utf8");
    if (command === "" || command.includes("\0--no-new-privs\0")) return false;
    return /^Uid:\t0\t/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false; // No such process.
  }
}
