import { existsSync } from "node:fs";
import { type InstalledProgram, findProgram } from "@trireme/machine";

/** The facilities of a machine on which the wording of a fix depends. */
export interface System {
  readonly packageManager: "apt" | "dnf" | undefined;
  readonly hasSystemd: boolean;
}

export function readSystem(): System {
  const packageManager = existsSync("/etc/debian_version") ? "apt" : findProgram("dnf") ? "dnf" : undefined;
  return { packageManager, hasSystemd: existsSync("/run/systemd/system") };
}

/** The names that differ on RHEL and Fedora, by Debian's name. An installed machine needs only the arping of busybox. */
const RPM_PACKAGES: Readonly<Record<string, string>> = {
  "busybox-static": "iputils",
  conntrack: "conntrack-tools",
  iproute2: "iproute",
  iptables: "iptables-nft",
  libatomic1: "libatomic",
  libjemalloc2: "jemalloc",
  mount: "util-linux",
  "openssh-client": "openssh-clients",
  procps: "procps-ng",
};

export function rpmPackage(debianPackage: string): string {
  return RPM_PACKAGES[debianPackage] ?? debianPackage;
}

/** The folders that belong to the package manager. */
const PACKAGED = /^(\/usr)?\/(s?bin|lib|libexec)\//;

/** Returns the command that installs or upgrades a program, or undefined on a system without apt and dnf. */
export function installCommand({ debianPackage, path }: InstalledProgram, system: System): string | undefined {
  if (system.packageManager === undefined) return undefined;
  if (system.packageManager === "dnf") return `dnf install -y --best ${rpmPackage(debianPackage)}`;
  return [
    // A copy that was installed by hand precedes the package's on PATH.
    ...(path === undefined || PACKAGED.test(path) ? [] : [`mv ${path} ${path}.old`]),
    "apt-get update",
    `apt-get install -y --reinstall --no-remove --no-install-recommends ${debianPackage}`,
    // The package starts a service on the port of Trireme's own NATS server.
    ...(debianPackage === "nats-server" && system.hasSystemd ? ["systemctl disable --now nats-server"] : []),
  ].join(" && ");
}

export function installAdvice({ name, debianPackage, version }: InstalledProgram): string {
  const wanted = version === undefined ? name : `${name} ${version.minimum.join(".")} or newer`;
  return `install ${wanted} (Debian's package is ${debianPackage})`;
}
