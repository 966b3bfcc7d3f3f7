import { existsSync } from "node:fs";
import { basename, isAbsolute } from "node:path";
import { TriremeError } from "@trireme/base";
import { inCgroupsOfJob } from "./job-cgroups.ts";
import { findProgram } from "./required-programs.ts";

/** A file or directory of the machine that a confined program can access. */
export interface ConfinedMount {
  readonly source: string;
  /** Default: `source`. Must not be below another mount. */
  readonly target?: string;
  readonly isWritable?: boolean;
  /** The program starts only if `source` is this descriptor of this process, or the directory that it is started in. */
  readonly descriptor?: number | "." | undefined;
}

export interface Confinement {
  readonly mounts: readonly ConfinedMount[];
  /** Other programs that the command runs. */
  readonly programs?: readonly string[];
  readonly cwd?: string;
}

const LIBRARIES = ["/lib", "/lib64", "/usr/lib", "/usr/lib64", "/etc/ld.so.cache"];

/**
 * Takes the working directory, four arguments per mount, `--` and the command. The new root is assembled over /sys,
 * which exists on every machine and contains no source. A descriptor cannot be mounted in another namespace, so the
 * mount is compared with it. The root is read-only: a write that a link redirects to /etc/ld.so.preload would run a
 * pod's code in the next program, as root. The memory of the program depends on a tenant's files, so the kernel kills
 * it before any other process.
 */
const SCRIPT = `
root=/sys cwd=$1; shift
echo 1000 >/proc/self/oom_score_adj
mount -n -t tmpfs -o size=1m,mode=755 confined $root
while [ "$1" != -- ]; do
  if [ -d "$1" ]; then mkdir -p "$root$2"; else mkdir -p "$root\${2%/*}"; : >"$root$2"; fi
  mount -n --rbind -o "$3,nodev,nosuid" "$1" "$root$2"
  [ -z "$4" ] || [ "$root$2" -ef "$4" ] || { echo "$1 was replaced" >&2; exit 1; }
  shift 4
done
mount -n -o remount,bind,ro confined $root
exec unshare --root=$root --wd="$cwd" "$@"`;

/**
 * Returns a command line that runs a program in a root with only the given mounts and the shared libraries. Programs
 * that walk a tree by path need it if a pod can write to the tree: the pod can replace a directory by a symlink during
 * the walk. The root has no /proc, which would expose the program's environment. Throws if a program is not installed.
 */
export function confined(
  program: string,
  args: readonly string[],
  { mounts, programs = [], cwd = "/" }: Confinement,
): [command: string, args: string[]] {
  const all: ConfinedMount[] = [
    ...LIBRARIES.filter((source) => existsSync(source)).map((source) => ({ source })),
    ...[program, ...programs].map((name) => ({ source: installed(name), target: `/bin/${basename(name)}` })),
    ...mounts,
  ];
  const words = all.flatMap(({ source, target = source, isWritable, descriptor }) => [
    source,
    target,
    isWritable ? "rw" : "ro",
    typeof descriptor === "number" ? `/proc/${process.pid}/fd/${descriptor}` : (descriptor ?? ""),
  ]);
  // A private copy of the mounts would keep the disks of storage drivers busy after they are unmounted.
  const unshare = ["unshare", "--mount", "--propagation=slave", "sh", "-ec", SCRIPT, "sh", cwd, ...words, "--"];
  const [command, ...rest] = inCgroupsOfJob([...unshare, `/bin/${basename(program)}`, ...args]);
  return [command!, rest];
}

function installed(name: string): string {
  const path = isAbsolute(name) ? name : findProgram(name);
  if (path === undefined) throw new TriremeError("InternalError", `cannot run ${name}: is its package installed?`);
  return path;
}
