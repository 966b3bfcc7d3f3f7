import { readFile } from "node:fs/promises";
import { type Ipv4, parseIpv4 } from "@trireme/api";
import { type Clock, TriremeError } from "@trireme/base";
import { type Ranges, runTool, tryTool } from "@trireme/machine";
import { TUNNELS, VXLAN, WIREGUARD } from "./interfaces.ts";
import type { Link, Paths, TunnelPlan } from "./paths.ts";
import { TUNNEL_TABLE, renderTunnelFilter } from "./tunnel-filter.ts";
import { type VxlanEntries, macOf, vxlanCommands, vxlanDevice } from "./vxlan.ts";
import { parsePeers, wireguardArguments } from "./wireguard.ts";

/** Interval at which the packet filter is reapplied, in case the ruleset monitor has missed its removal. */
const FILTER_REFRESH_MS = 30_000;

/** Maintains the inter-node tunnel device, its peers and its packet filter. */
export class Tunnels {
  private readonly address: Ipv4 | undefined;
  private readonly ranges: Ranges;
  private readonly keyFile: string;
  private readonly clock: Clock;
  private filter = "";
  private filteredAt = 0;

  /** `address` is the node's address. `keyFile` is the private key file created by {@link wireguardKey}. */
  constructor(address: string, ranges: Ranges, keyFile: string, clock: Clock) {
    this.address = parseIpv4(address);
    this.ranges = ranges;
    this.keyFile = keyFile;
    this.clock = clock;
  }

  /** Creates or updates the tunnel that `paths` requires. Adopts a device left by a previous agent process. */
  async update(paths: Paths, links: readonly Link[]): Promise<void> {
    const { address } = this;
    const { tunnel } = paths;
    if (tunnel === undefined || address === undefined) return;
    // Install the filter before creating the device, so that the device is never unprotected.
    await this.updateFilter(renderTunnelFilter(tunnel, address, this.ranges));
    const present = links.find(({ name }) => name === tunnel.device);
    const commands = deviceCommands(tunnel, address, present);
    if (commands.length > 0) await createDevice(tunnel, commands);
    await (tunnel.device === VXLAN ? updateVxlan(tunnel) : this.updateWireguard(tunnel));
  }

  /** Removes tunnel devices that are no longer needed. Call before `update`, which replaces their packet filter. */
  async remove({ tunnel }: Paths, links: readonly Link[]): Promise<void> {
    const unused = links.filter(({ name }) => TUNNELS.some((device) => device === name) && name !== tunnel?.device);
    for (const { name } of unused) await runTool("ip", ["link", "del", name]);
    if (tunnel !== undefined || (unused.length === 0 && this.filter === "")) return;
    this.filter = "";
    await tryTool("nft", ["delete", "table", "ip", TUNNEL_TABLE]);
  }

  /** Makes the next update reapply the packet filter. Returns false if there is none. */
  expireFilter(): boolean {
    this.filteredAt = Number.NEGATIVE_INFINITY;
    return this.filter !== "";
  }

  private async updateFilter(filter: string): Promise<void> {
    const now = this.clock.monotonic();
    if (filter === this.filter && now - this.filteredAt < FILTER_REFRESH_MS) return;
    await runTool("nft", ["-f", "-"], filter);
    this.filter = filter;
    this.filteredAt = now;
  }

  private async updateWireguard({ peers }: TunnelPlan): Promise<void> {
    const present = parsePeers(await runTool("wg", ["show", WIREGUARD, "dump"]));
    const args = wireguardArguments(peers, present, "/dev/stdin");
    if (args.length === 0) return;
    // Ubuntu's AppArmor profile lets wg open pipes, but no files outside /etc/wireguard. Node's own input is a socket.
    await runTool("sh", ["-c", 'cat | wg "$@"', "sh", ...args], await readFile(this.keyFile, "utf8"));
  }
}

async function createDevice({ device }: TunnelPlan, commands: readonly string[]): Promise<void> {
  try {
    await runTool("ip", ["-batch", "-"], `${commands.join("\n")}\n`);
  } catch (cause) {
    if (!/Unknown device type|not supported/.test(String(cause))) throw cause;
    const name = device === VXLAN ? "VXLAN" : "WireGuard";
    const message = `the kernel of this node does not support ${name}; run: modprobe ${name.toLowerCase()}`;
    throw new TriremeError("ServiceUnavailable", message, { cause });
  }
}

/** Returns the `ip -batch` commands that create or update the tunnel device. Pure. */
export function deviceCommands(
  { device, mtu, source }: TunnelPlan,
  address: Ipv4,
  present: Link | undefined,
): string[] {
  const isStale = device === VXLAN && present !== undefined && present.mac !== macOf(address);
  const kept = isStale ? undefined : present;
  const others = (kept?.addresses ?? []).filter((ip) => ip !== source);
  return [
    ...(isStale ? [`link del ${device}`] : []),
    ...(kept === undefined ? [device === VXLAN ? vxlanDevice(address) : `link add ${device} type wireguard`] : []),
    ...others.map((ip) => `address del ${ip}/32 dev ${device}`),
    ...(kept?.addresses.includes(source) === true ? [] : [`address add ${source}/32 dev ${device}`]),
    ...(kept?.isUp === true && kept.mtu === mtu ? [] : [`link set ${device} mtu ${mtu} up`]),
  ];
}

async function updateVxlan({ peers }: TunnelPlan): Promise<void> {
  const commands = vxlanCommands(
    peers.map(({ address }) => address),
    await readEntries(),
  );
  if (commands.bridge.length > 0) await runTool("bridge", ["-batch", "-"], `${commands.bridge.join("\n")}\n`);
  if (commands.ip.length > 0) await runTool("ip", ["-batch", "-"], `${commands.ip.join("\n")}\n`);
}

async function readEntries(): Promise<VxlanEntries> {
  const [neighbours, forwarding] = await Promise.all([
    runTool("ip", ["-j", "neigh", "show", "dev", VXLAN, "nud", "permanent"]),
    runTool("bridge", ["-j", "fdb", "show", "dev", VXLAN]),
  ]);
  const entriesOf = (json: string): Set<Ipv4> => {
    const entries = JSON.parse(json || "[]") as { dst?: string; lladdr?: string; mac?: string }[];
    return new Set(
      entries.flatMap(({ dst, lladdr, mac }) => {
        const ip = parseIpv4(dst);
        return ip !== undefined && (lladdr ?? mac) === macOf(ip) ? [ip] : [];
      }),
    );
  };
  return { neighbours: entriesOf(neighbours), forwarding: entriesOf(forwarding) };
}
