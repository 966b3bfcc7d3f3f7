import { type Ipv4, ipv4Number, parseIpv4 } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type Cri, PodSandboxState } from "@trireme/cri";
import { runTool, tryTool } from "@trireme/machine";
import type { SandboxFact } from "../../model/facts.ts";
import { BRIDGE } from "./interfaces.ts";

/**
 * The nftables table with one chain per port. Hooks of the `bridge` family would not do: the bridge learns the source of
 * an LLDP frame, and passes the frame to the node, before them.
 */
export const PORTS_TABLE = "netdev trireme-ports";

/** A port of the pod bridge, and the addresses of the pod behind it. */
interface BridgePort {
  readonly device: string;
  readonly mac: string;
  readonly ip: Ipv4;
}

/** An element of the output of `ip -json link`. */
interface Link {
  readonly ifindex: number;
  readonly ifname: string;
  readonly address: string;
  /** Index of the other end of a veth pair. */
  readonly link_index?: number;
}

/**
 * Renders the transaction that lets a port send only untagged IPv4 and ARP with its own addresses. The chain is named
 * by the IP, so the pod CIDR bounds the chains on kernels that keep those of removed devices. Pure.
 */
function renderPort({ device, ip, mac }: BridgePort): string {
  const chain = `${PORTS_TABLE} pod-${ip}`;
  const rules = [
    `ether saddr != ${mac} drop`,
    // The node receives frames for these addresses (IEEE 802.1D) from the port itself, past the rules for the bridge.
    "ether daddr & ff:ff:ff:ff:ff:f0 == 01:80:c2:00:00:00 drop",
    // The outermost EtherType, then the source of IPv4 or the sender's MAC and IP of ARP. The offsets are in bits.
    // nft's named fields can match behind a VLAN tag.
    `@ll,96,16 0x0800 @nh,96,32 ${ipv4Number(ip)} accept`,
    `@ll,96,16 0x0806 @nh,64,48 0x${mac.replaceAll(":", "")} @nh,112,32 ${ipv4Number(ip)} accept`,
  ];
  return [
    `add table ${PORTS_TABLE}`,
    `add chain ${chain}`,
    `delete chain ${chain}`,
    `add chain ${chain} { type filter hook ingress device "${device}" priority filter; policy drop; }`,
    ...rules.map((rule) => `add rule ${chain} ${rule}`),
    "",
  ].join("\n");
}

export interface BridgePortsOptions {
  readonly cri: Pick<Cri, "listPodSandbox" | "podSandboxProcess">;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
}

/** Binds each port of the pod bridge to the MAC and IP of its pod, so that a pod cannot impersonate others. */
export class BridgePorts {
  private readonly options: BridgePortsOptions;
  /** IDs of the sandboxes whose ports are bound, keyed by IP. */
  private readonly bound = new Map<string, string>();

  constructor(options: BridgePortsOptions) {
    this.options = options;
  }

  /** Resolves once the port of the sandbox is bound, or a warning has reported that the kernel cannot do so. */
  async bind({ id, ip }: Pick<SandboxFact, "id" | "ip">): Promise<void> {
    if (this.bound.get(ip) !== id) await this.install(id);
  }

  /** Binds the ports of all sandboxes again. Returns whether there was one. A failure does not skip the other ports. */
  async repair(): Promise<boolean> {
    const { cri } = this.options;
    const state = { state: PodSandboxState.SANDBOX_READY };
    this.bound.clear();
    const errors: unknown[] = [];
    for (const { id } of await cri.listPodSandbox({ state })) {
      try {
        await this.install(id);
      } catch (error) {
        // The sandbox may have stopped meanwhile.
        if ((await cri.listPodSandbox({ id, state })).length > 0) errors.push(error);
      }
    }
    if (errors.length > 0) throw new AggregateError(errors, "failed to bind ports of the pod bridge");
    return this.bound.size > 0;
  }

  private async install(id: string): Promise<void> {
    const { cri, warn } = this.options;
    const sandbox = await cri.podSandboxProcess(id);
    const ip = parseIpv4(sandbox.ip);
    // A sandbox on the node's network has no IP.
    if (ip === undefined) return;
    const port = reportedPort(sandbox.interfaces, ip) ?? (await readPort(sandbox.pid, ip));
    try {
      await runTool("nft", ["-f", "-"], renderPort(port));
    } catch (error) {
      if (await tryTool("nft", [`add table ${PORTS_TABLE}`])) throw error;
      warn("PortsNotBound", "The kernel lacks CONFIG_NF_TABLES_NETDEV, so pods with NET_RAW can impersonate others");
    }
    this.bound.set(ip, id);
  }
}

type Interfaces = Awaited<ReturnType<Cri["podSandboxProcess"]>>["interfaces"];

/** Returns the port that the runtime reports, which saves two processes per pod. Pure. */
export function reportedPort(interfaces: Interfaces, ip: Ipv4): BridgePort | undefined {
  const mac = interfaces["eth0"]?.Mac;
  const devices = Object.keys(interfaces).filter((name) => name.startsWith("veth") && !interfaces[name]!.Sandbox);
  return mac && devices.length === 1 ? { device: devices[0]!, mac, ip } : undefined;
}

/** Reads the port of the sandbox with this process. Only a pod with NET_ADMIN can change its interface. */
async function readPort(pid: number, ip: Ipv4): Promise<BridgePort> {
  const show = ["-json", "link", "show"];
  const [inside, outside] = await Promise.all([
    runTool("nsenter", [`--net=/proc/${pid}/ns/net`, "ip", ...show, "eth0"]),
    runTool("ip", [...show, "master", BRIDGE]),
  ]);
  const [own] = JSON.parse(inside) as [Link];
  const port = (JSON.parse(outside) as Link[]).find(({ ifindex }) => ifindex === own.link_index);
  if (port === undefined) throw new TriremeError("InternalError", `the pod with the IP ${ip} has no port on ${BRIDGE}`);
  return { device: port.ifname, mac: own.address, ip };
}
