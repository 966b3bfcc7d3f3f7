import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Ipv4Cidr } from "@trireme/api";
import { replaceFile } from "@trireme/system";
import { BRIDGE } from "./interfaces.ts";
import { lastPodAddress } from "./sources.ts";

export const CNI_NETWORK = { cniVersion: "0.4.0", name: "trireme" } as const;
/** Configuration of the plugin that forwards host ports. */
export const PORTMAP = { type: "portmap", capabilities: { portMappings: true }, snat: true } as const;
export const CONFLIST_FILE = "10-trireme.conflist";

/** Renders the node's CNI configuration. Pure. */
export function conflist(podCidr: Ipv4Cidr, mtu: number, ipamDir: string): string {
  const ipam = {
    type: "host-local",
    dataDir: ipamDir,
    ranges: [[{ subnet: podCidr, rangeEnd: lastPodAddress(podCidr) }]],
    routes: [{ dst: "0.0.0.0/0" }],
  };
  const bridge = { type: "bridge", bridge: BRIDGE, isGateway: true, ipMasq: false, hairpinMode: true, mtu, ipam };
  const list = { ...CNI_NETWORK, plugins: [bridge, PORTMAP] };
  return `${JSON.stringify(list, undefined, 2)}\n`;
}

/** Writes the CNI configuration if it has changed. The runtime watches the directory. */
export async function writeConflist(confDir: string, text: string): Promise<void> {
  const path = join(confDir, CONFLIST_FILE);
  if ((await readFile(path, "utf8").catch(() => "")) === text) return;
  await mkdir(confDir, { recursive: true });
  await replaceFile(path, text, { mode: 0o644 });
}
