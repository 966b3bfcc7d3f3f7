/** The network of a lab. Like that of a cloud, it drops foreign IPv4 source addresses and frames above its MTU. */
import { once } from "node:events";
import { type Server, createServer } from "node:http";
import type { LabShell } from "./shell.ts";

/** That of Hetzner's private networks, and less than the 1500 that programs assume. */
export const MTU = 1450;

/** A machine's port has its name. */
interface Machine {
  readonly name: string;
  readonly address: string;
  readonly secondAddress: string;
  readonly mac: string;
}

const TABLE = "bridge switch";
const RULES = `table ${TABLE} {
  set sources { type ifname . ipv4_addr; }
  set allowed { type ipv4_addr; flags interval; }
  chain floating {}
  chain ports {
    type filter hook prerouting priority 0
    meta length > ${MTU} counter drop
    jump floating
    ip saddr != @allowed iifname . ip saddr != @sources counter drop
    arp saddr ip != @allowed iifname . arp saddr ip != @sources counter drop
  }
  chain faults { type filter hook forward priority 0; }
}`;

/** Matches the frames that one of the machines sends to another. */
function among(machines: readonly Machine[]): string {
  const ports = `{ ${machines.map(({ name }) => `"${name}"`).join(", ")} }`;
  return `iifname ${ports} oifname ${ports}`;
}

export class Switch {
  readonly #lab: LabShell;
  readonly #machines = new Map<string, Machine>();
  #api: Server | undefined;

  constructor(lab: LabShell) {
    this.#lab = lab;
  }

  /** Creates the bridge. Segmentation offload is off here and on the machines, since its packets evade the MTU. */
  async create(addresses: readonly string[]): Promise<void> {
    await this.#lab.ok(`set -e
      ip link add switch address 02:54:52:00:00:01 gso_max_segs 1 type bridge forward_delay 0
      ${addresses.map((address) => `ip addr add ${address}/24 dev switch`).join("\n")}
      ip link set switch mtu ${MTU} up
      sysctl -qe net.bridge.bridge-nf-call-iptables=0`);
    await this.#nft(RULES);
  }

  /** Lets a machine send from its own two addresses. */
  async connect(machine: Machine): Promise<void> {
    const { address, name, secondAddress } = machine;
    this.#machines.set(name, machine);
    await this.#nft(`add element ${TABLE} sources { "${name}" . ${address}, "${name}" . ${secondAddress} }`);
  }

  /** Lets all machines announce and send from these addresses or ranges, as on a network of their owner. */
  allow(...addresses: readonly string[]): Promise<void> {
    return this.#nft(`add element ${TABLE} allowed { ${addresses.join(", ")} }`);
  }

  /** Offers the lab's one floating IP through a provider's API. Returns an address hook that calls this API. */
  async rentFloatingIp(address: string): Promise<string> {
    this.#api = createServer(({ url = "" }, response) => {
      this.#assign(address, url.slice(1)).then(
        () => response.end(),
        (error: Error) => response.writeHead(500).end(error.message),
      );
    });
    await once(this.#api.listen(`${this.#lab.dir}/shared/provider`), "listening");
    return `#!/bin/sh\nexec curl -sS --fail-with-body --unix-socket /srv/shared/provider "http://provider/$NODE_NAME" >&2\n`;
  }

  /** Delivers the packets for an address to one machine, whatever ARP says, and lets only that machine use it. */
  async #assign(address: string, name: string): Promise<void> {
    const machine = this.#machines.get(name);
    if (machine === undefined) throw new Error(`the lab has no machine "${name}"`);
    await this.#nft(`flush chain ${TABLE} floating
      add rule ${TABLE} floating iifname "${name}" ip saddr ${address} accept
      add rule ${TABLE} floating iifname "${name}" arp saddr ip ${address} accept
      add rule ${TABLE} floating ip daddr ${address} ether daddr set ${machine.mac}`);
    await this.#lab.ok(`ip neighbour replace ${address} lladdr ${machine.mac} dev switch`);
  }

  /** Drops the packets to a port between the machines, as a provider's firewall does. */
  dropPort(protocol: "tcp" | "udp", port: number, machines: readonly Machine[]): Promise<void> {
    return this.#nft(`add rule ${TABLE} faults ${among(machines)} ${protocol} dport ${port} drop`);
  }

  /** Drops larger packets between the machines without an ICMP error. Their interfaces keep {@link MTU}. */
  limitMtu(bytes: number, machines: readonly Machine[]): Promise<void> {
    return this.#nft(`add rule ${TABLE} faults ${among(machines)} meta length > ${bytes} drop`);
  }

  /** Ends the faults of {@link dropPort} and {@link limitMtu}. */
  heal(): Promise<void> {
    return this.#nft(`flush chain ${TABLE} faults`);
  }

  close(): void {
    this.#api?.close();
  }

  async #nft(commands: string): Promise<void> {
    await this.#lab.ok("nft -f -", { input: `${commands}\n` });
  }
}
