/** How a node's containerd starts: its limits, its cgroup, and the programs that it runs. See DESIGN.md. */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { replaceFileSync } from "@trireme/system";
import { createWithParents, memoryRoot, unifiedRoot } from "../cgroups.ts";
import type { Machine } from "../machine.ts";
import { findProgram } from "../required-programs.ts";
import { USERNS_SCRIPT, usernsRuntimeOf } from "./userns-runtime.ts";

const SHIM = "containerd-shim-runc-v2";
const MIB = 1024 ** 2;

/**
 * Returns the cgroup of containerd (`containerd`) and its shims (`shims`). It exists in the memory hierarchy, and in
 * that of cgroup v2, by which the packet filter recognizes containerd.
 */
export const runtimeCgroupOf = (cgroup: string): string => `${cgroup}/runtime`;

/** An eighth of the machine. The lower bound leaves room for the most pods and pulls that a node runs. */
const memoryLimitBytes = (): number => Math.min(1024, Math.max(384, Math.floor(totalmem() / 8 / MIB))) * MIB;

/** `NAME=SOFT:HARD`, or one value for both: the defaults of the kernel and of Docker's systemd unit. */
const CONTAINER_LIMITS = [
  ...["as", "cpu", "data", "fsize", "locks", "nproc", "rss"].map((name) => `${name}=unlimited`),
  "core=0:unlimited",
  "memlock=8388608",
  "nofile=1048576",
  "stack=8388608:unlimited",
];

/**
 * A command prefix for containerd, whose limits and priority all containers inherit. They must not be those of the
 * shell that started the cluster. Without CAP_SYS_RESOURCE a hard limit stays, and only the soft one is set.
 * The image of a node has no `nice`, and may lack `renice`.
 */
export const WITH_CONTAINER_LIMITS = [
  "sh",
  "-c",
  `for limit in ${CONTAINER_LIMITS.join(" ")}; do
  prlimit --pid $$ --$limit 2>/dev/null && continue
  name=\${limit%=*} soft=\${limit#*=}
  prlimit --pid $$ --$name=\${soft%:*}: 2>/dev/null ||
    prlimit --pid $$ --$name=$(prlimit --pid $$ --$name --raw --noheadings --output HARD):
done
renice 0 -p $$ >/dev/null 2>&1
exec "$@"`,
  "sh",
];

/**
 * Takes containerd's folder, the two folders of the runtime's cgroup, the memory limit, the shim and the command.
 *
 * Each health check writes to the folder `state`, so the first start after a boot mounts a tmpfs there.
 *
 * containerd deletes the bundle of a running container if the shim that it records is no longer installed. An empty
 * record makes it search PATH. On a `noexec` file system no shim could leave the cgroup, so there is no limit.
 */
const START = `dir=$1 limit=\${TRIREME_CONTAINERD_MEMORY:-$4}
export TRIREME_RUNTIME_CGROUP="$2" TRIREME_UNIFIED_CGROUP="$3" TRIREME_SHIM="$5" PATH="$1/bin:$PATH"
shift 5
tasks=$dir/state/io.containerd.runtime.v2.task
if [ ! -d "$tasks" ]; then
  mkdir -p "$dir/state"
  mount -t tmpfs -o mode=711 tmpfs "$dir/state" || echo "the state of containerd stays on the disk" >&2
  mkdir -m 711 "$tasks"
fi
for file in "$tasks"/*/*/shim-binary-path; do
  [ -s "$file" ] || continue
  read -r shim <"$file"
  case $shim in "$dir"/bin/*) ;; */${SHIM}) : >"$file" ;; esac
done
put() { [ ! -e "$TRIREME_RUNTIME_CGROUP/containerd/$1" ] || echo "$2" >"$TRIREME_RUNTIME_CGROUP/containerd/$1"; }
if [ -x "$dir/bin/${SHIM}" ]; then
  put memory.max "$limit"; put memory.swap.max 0
  put memory.limit_in_bytes "$limit"; put memory.swappiness 0
  put cgroup.procs $$
  [ ! -d "$TRIREME_UNIFIED_CGROUP/containerd" ] || echo $$ >"$TRIREME_UNIFIED_CGROUP/containerd/cgroup.procs"
else
  echo "cannot execute the files in $dir/bin, so containerd has no memory limit" >&2
fi
exec "$@"`;

/** The option ShimCgroup moves a shim only after its start, and what it has allocated would stay containerd's. */
const SHIM_SCRIPT = `#!/bin/sh -e
for group in "$TRIREME_RUNTIME_CGROUP" "$TRIREME_UNIFIED_CGROUP"; do
  [ ! -d "$group/shims" ] || echo $$ >"$group/shims/cgroup.procs"
done
exec "$TRIREME_SHIM" "$@"
`;

/**
 * runc logs the command of each failed exec to the container's bundle, which is in memory, and nothing rotates that.
 * The bundle's `work` is a folder on the disk that containerd deletes with it.
 */
const LIMIT_LOG = `previous=
for arg; do
  if [ "$previous" = --log ]; then
    if [ ! -L "$arg" ] && [ -d "\${arg%/*}/work" ]; then ln -sf work/log.json "$arg"; fi
    if [ -s "$arg" ] && [ "$(wc -c <"$arg")" -gt 65536 ]; then : >"$arg"; fi
  fi
  previous=$arg
done`;

/** containerd 2.1 restores an image that claims to be a checkpoint, with the privileges that the image names. */
const CRIU_SCRIPT = `#!/bin/sh
echo "Trireme does not restore checkpoints" >&2
exit 1
`;

/** Returns the command of a node's containerd. It does not depend on the PATH of a supervisor, which may be older. */
export function containerdCommand({ dir, cgroup }: Machine): string[] {
  const [containerd, shim] = ["containerd", SHIM].map((name) => findProgram(name) ?? name);
  const groups = [memoryRoot(), unifiedRoot()].map((root) => `${root ?? "/nonexistent"}${runtimeCgroupOf(cgroup)}`);
  return [
    ...WITH_CONTAINER_LIMITS,
    ...["sh", "-c", START, "sh", `${dir}/containerd`, ...groups, String(memoryLimitBytes()), shim!],
    ...[containerd!, "-c", `${dir}/containerd/config.toml`],
  ];
}

/** Creates the cgroups and the programs that {@link containerdCommand} needs. */
export function prepareContainerd({ dir, cgroup }: Machine): void {
  const roots = [memoryRoot() ?? [], unifiedRoot() ?? []].flat();
  for (const name of ["containerd", "shims"]) createWithParents(`${runtimeCgroupOf(cgroup)}/${name}`, roots);
  writeScripts(dir);
}

/** Writes the programs that containerd runs. Replaces those of an earlier release. */
export function writeScripts(dir: string): void {
  const bin = `${dir}/containerd/bin`;
  mkdirSync(bin, { recursive: true });
  const scripts = {
    [`${bin}/${SHIM}`]: SHIM_SCRIPT,
    // Shims outlive the release that has started them, and search their PATH for each call.
    [`${bin}/runc`]: `#!/bin/sh\n${LIMIT_LOG}\nexec "${findProgram("runc")}" "$@"\n`,
    [`${bin}/criu`]: CRIU_SCRIPT,
    [usernsRuntimeOf(dir)]: USERNS_SCRIPT,
  };
  for (const [path, text] of Object.entries(scripts))
    if (!existsSync(path) || readFileSync(path, "utf8") !== text) replaceFileSync(path, text, { mode: 0o700 });
}
