import { existsSync } from "node:fs";
import { canPreloadJemalloc, findCniFolder, findProgram } from "@trireme/machine";
import { tryProgram } from "@trireme/system";
import { type System, readSystem, rpmPackage } from "../shared/doctor/programs.ts";
import { cliError } from "../shared/errors/problem.ts";
import type { Progress } from "../shared/progress.ts";
import { maySetUp } from "./checkout.ts";
import { BACKUP_PROGRAMS, type ProgramName, RUNTIME_PROGRAMS, debianPackages } from "./packages.ts";
import { provideRuntime } from "./runtime.ts";
import { runStep } from "./step.ts";

/** The services of packages. They would take the cluster's ports, and nats-server has no authentication. */
const UNITS: Readonly<Record<string, string>> = {
  "ceph-base": "ceph-crash",
  containerd: "containerd",
  "docker-registry": "docker-registry",
  "etcd-server": "etcd",
  haproxy: "haproxy",
  "nats-server": "nats-server",
  prometheus: "prometheus",
};

/**
 * Installs the packages in its arguments without starting their services, and disables those in UNITS. It is one
 * script, so that it cleans up even if this process is killed. A policy file may be left from a power failure.
 * It first waits up to five minutes for another installation, whose services the policy must not block.
 */
export const INSTALL = `
# lslocks also lists the locks of containers, with the paths that they have there.
is_apt_busy() {
  for pid in $(lslocks --noheadings --raw --output PID,PATH | grep -E ' /var/lib/(dpkg|apt/lists)/lock' | cut -d' ' -f1); do
    if [ "/proc/$pid/root" -ef / ]; then return 0; fi
  done
  return 1
}
for _ in $(seq 300); do
  is_apt_busy || break
  sleep 1
done
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ] || grep -q 'Written by tri' $policy; then
  trap 'rm -f $policy' EXIT
  trap 'exit 1' HUP INT TERM
  printf '#!/bin/sh\\n# Written by tri.\\nexit 101\\n' >$policy
  chmod 755 $policy
fi
install() {
  apt-get update -q && apt-get install -q -y --no-install-recommends --no-remove "$@" || return
  for unit in $UNITS; do systemctl disable "$unit" || return; done
}
# Collect the output, since a closed pipe would interrupt dpkg.
output=$(install "$@" 2>&1) || { trap '' PIPE; printf '%s\\n' "$output"; exit 1; }
`;

/** Returns those of the programs that are not installed. */
export function missingPrograms(programs: readonly ProgramName[]): ProgramName[] {
  return [...new Set(programs)].filter((program) => !isInstalled(program));
}

function isInstalled(program: ProgramName): boolean {
  if (program === "host-local") return findCniFolder() !== undefined;
  if (program === "libjemalloc.so.2") return canPreloadJemalloc(process.execPath);
  if (program.startsWith("/")) return existsSync(program);
  return program.split(" ").some((name) => findProgram(name) !== undefined);
}

function hasApt(): boolean {
  return existsSync("/etc/debian_version") && findProgram("apt-get") !== undefined;
}

/** Whether this process can install Debian packages. */
export function canInstall(): boolean {
  return process.getuid?.() === 0 && hasApt();
}

/**
 * Provides missing programs: those of the runtime by {@link provideRuntime} if possible, and the others by installing
 * packages. Removes none. Throws if that is impossible or fails. Does nothing in a release or a systemd unit, which
 * only check their programs.
 */
export async function installPrograms(
  programs: readonly ProgramName[],
  progress: Progress,
  { withBackup = programs.some((program) => BACKUP_PROGRAMS.includes(program)) } = {},
): Promise<void> {
  const others = programs.filter((program) => !RUNTIME_PROGRAMS.includes(program));
  if (others.length < programs.length)
    await Promise.all([provideRuntime(progress, { withBackup }), installPackages(others, progress)]);
  await installPackages(programs, progress);
}

async function installPackages(programs: readonly ProgramName[], progress: Progress): Promise<void> {
  const packages = maySetUp() ? debianPackages(missingPrograms(programs)) : [];
  if (packages.length === 0) return;
  const names = packages.join(" ");
  if (!hasApt()) throw missingWithoutApt(packages, readSystem());
  if (!canInstall()) {
    throw cliError("needs-root", `missing packages: ${names}`, {
      place: `user ${process.getuid?.()}`,
      fix: `run this command with sudo, or run as root: apt-get install --no-install-recommends ${names}`,
    });
  }
  // A unit in /etc is the user's own.
  const units = (findProgram("systemctl") === undefined ? [] : packages)
    .flatMap((name) => UNITS[name] ?? [])
    .filter((unit) => !existsSync(`/etc/systemd/system/${unit}.service`));
  // Failures are classified by their English messages.
  const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive", LC_ALL: "C", UNITS: units.join(" ") };
  await runStep(`apt-get install ${names}`, ["sh", "-ec", INSTALL, "sh", ...packages], progress, { env });
}

/** Returns the error for Debian packages that are missing on another distribution. */
export function missingWithoutApt(packages: readonly string[], { packageManager }: System): Error {
  const place = "this machine";
  if (packageManager !== "dnf") {
    const fix = "install the equivalent packages of your distribution (these are Debian's names)";
    return cliError("missing-program", `missing packages: ${packages.join(" ")}`, { place, fix });
  }
  // A checkout needs busybox itself, and not only its arping.
  const names = packages.map((name) => (name === "busybox-static" ? "busybox" : rpmPackage(name))).join(" ");
  return cliError("missing-program", `missing packages: ${names}`, { place, fix: `run as root: dnf install ${names}` });
}

/** Marks packages as manually installed. After the removal of Trireme's .deb, `apt autoremove` would remove them. */
export async function keepPrograms(programs: readonly ProgramName[], progress: Progress): Promise<void> {
  if (!maySetUp() || !canInstall()) return;
  const automatic = (await tryProgram(["apt-mark", "showauto", ...debianPackages(programs)])).stdout.match(/\S+/g);
  if (automatic === null || (await tryProgram(["apt-mark", "manual", ...automatic])).code === 0) return;
  progress.note(`warning: failed to run apt-mark manual ${automatic.join(" ")}`);
}
