/** The settings that the haproxy of the Ingresses and that of the port relay have in common. */
import { hash } from "node:crypto";

export const digestOf = (text: string): string => hash("sha256", text).slice(0, 32);

export const textOf = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join("");

/** Renders `lines` for haproxy 2.6 and newer, and `older` for 2.4, which Ubuntu 22.04 and RHEL 9 have. */
export function byVersion(lines: readonly string[], older: readonly string[] = []): string[] {
  return [".if version_atleast(2.6)", ...lines, ".else", ...older, ".endif"];
}

/** The ID of the user `nobody`. */
const WORKER_ID = 65_534;

/** Renders the start of the global section. If haproxy starts as root, without a sandbox, its workers get `gid`. */
export function processSettings(dir: string, structure: string, gid: number): string[] {
  const socket = (path: string): string => `  stats socket "${dir}/${path}" mode 600 level admin expose-fd listeners`;
  return [
    "global",
    "  default-path config",
    `  description "${structure}"`,
    "  log stdout format raw daemon notice",
    ".if defined(TRIREME_UNPRIVILEGED)",
    socket("run/admin.sock"),
    ".else",
    socket("admin.sock"),
    `  uid ${WORKER_ID}`,
    `  gid ${gid}`,
    `  chroot "${dir}/empty"`,
    ".endif",
  ];
}

/** Renders TCP keep-alive probes, which detect within 90 s that a client or a pod has vanished. */
export function keepAlive(side: "clitcpka" | "srvtcpka"): string[] {
  return [`  option ${side}`, `  ${side}-idle 30s`, `  ${side}-intvl 10s`, `  ${side}-cnt 6`];
}
