import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Ipv4Cidr } from "@trireme/api";
import type { Logger } from "@trireme/telemetry";
import { BRIDGE } from "./interfaces.ts";

/** Renders the node's CNI configuration. Pure. */
export function conflist(podCidr: Ipv4Cidr, mtu: number, ipamDir: string): string {
  const ipam = {
    type: "host-local",
    dataDir: ipamDir,
    ranges: [[{ subnet: podCidr }]],
    routes: [{ dst: "0.0.0.0/0" }],
  };
  const bridge = { type: "bridge", bridge: BRIDGE, isGateway: true, ipMasq: false, hairpinMode: true, mtu, ipam };
  const portmap = { type: "portmap", capabilities: { portMappings: true }, snat: true };
  const list = { cniVersion: "0.4.0", name: "trireme", plugins: [bridge, portmap] };
  return `${JSON.stringify(list, undefined, 2)}\n`;
}

/** Sysctls required for pod and Service traffic. */
const SYSCTLS: Readonly<Record<string, string>> = {
  "net/ipv4/ip_forward": "1",
  // Replies between pods on the same bridge must traverse netfilter so that NAT is reversed.
  "net/bridge/bridge-nf-call-iptables": "1",
};

/** Sets sysctls, by default those of the pod network. Logs failures. */
export async function prepareKernel(log: Logger, sysctls = SYSCTLS): Promise<void> {
  for (const [name, value] of Object.entries(sysctls)) {
    const path = join("/proc/sys", name);
    try {
      if ((await readFile(path, "utf8")).trim() !== value) await writeFile(path, value);
    } catch (error) {
      log.warn("failed to set sysctl", { name, err: error });
    }
  }
}

/** Writes the CNI configuration if it has changed. The runtime watches the directory. */
export async function writeConflist(confDir: string, text: string): Promise<void> {
  const path = join(confDir, "10-trireme.conflist");
  if ((await readFile(path, "utf8").catch(() => "")) === text) return;
  await mkdir(confDir, { recursive: true });
  // Write atomically, since the runtime may read the directory at any time. It ignores the `.new` file.
  await writeFile(`${path}.new`, text, { mode: 0o644 });
  await rename(`${path}.new`, path);
}
