import { execFileSync } from "node:child_process";
import { STOP_DROPPING, dropScript } from "@trireme/cli";

const ip = (...args: string[]): string => execFileSync("ip", args, { encoding: "utf8", stdio: "pipe" });

/** A machine: a network namespace with an address. */
export interface Host {
  readonly name: string;
  readonly address: string;
  readonly netns: string;
}

/** The machines' private network: a bridge in its own namespace, linked to the root namespace where clients run. */
export class Network {
  private readonly prefix: string;
  private readonly subnet = `10.214.${process.pid % 250}`;
  private count = 0;

  constructor(prefix: string) {
    this.prefix = prefix;
    ip("netns", "add", prefix);
    ip("-n", prefix, "link", "add", "br0", "type", "bridge");
    ip("-n", prefix, "link", "set", "br0", "up");
    ip("link", "add", prefix, "type", "veth", "peer", "name", "p-root", "netns", prefix);
    ip("-n", prefix, "link", "set", "p-root", "master", "br0", "up");
    ip("addr", "add", `${this.subnet}.254/24`, "dev", prefix);
    ip("link", "set", prefix, "up");
  }

  addHost(name: string): Host {
    const number = ++this.count;
    const netns = `${this.prefix}-${number}`;
    const address = `${this.subnet}.${number}`;
    ip("netns", "add", netns);
    ip("-n", netns, "link", "set", "lo", "up");
    const port = `p-${number}`;
    ip("-n", netns, "link", "add", "eth0", "type", "veth", "peer", "name", port, "netns", this.prefix);
    ip("-n", this.prefix, "link", "set", port, "master", "br0", "up");
    ip("-n", netns, "addr", "add", `${address}/24`, "dev", "eth0");
    ip("-n", netns, "link", "set", "eth0", "up");
    return { name, address, netns };
  }

  /** Partitions `host` from the others in both directions. Client connections are not affected. */
  cut(host: Host, others: readonly Host[]): void {
    this.cutIncoming(host, others);
    nft(host, dropScript("outgoing", `ip daddr ${setOf(others)}`));
  }

  /** Drops the packets from `others` to `host`: all, or those that also match `match`. */
  cutIncoming(host: Host, others: readonly Host[], match = ""): void {
    this.heal(host);
    nft(host, dropScript("incoming", `ip saddr ${setOf(others)} ${match}`));
  }

  /** Limits the rate at which `host` receives from the others: packets above it are dropped. */
  slow(host: Host, others: readonly Host[], kbytes: number): void {
    this.cutIncoming(host, others, `limit rate over ${kbytes} kbytes/second`);
  }

  /** Returns the number of packets dropped at the host since the last fault. */
  dropped(host: Host): number {
    const listed = nft(host, "list ruleset");
    return [...listed.matchAll(/counter packets (\d+)/g)].reduce((sum, [, packets]) => sum + Number(packets), 0);
  }

  heal(host: Host): void {
    nft(host, STOP_DROPPING);
  }
}

function setOf(hosts: readonly Host[]): string {
  return `{ ${hosts.map(({ address }) => address).join(", ")} }`;
}

function nft(host: Host, script: string): string {
  return execFileSync("nsenter", [`--net=/run/netns/${host.netns}`, "nft", "-f", "-"], {
    encoding: "utf8",
    input: script,
    stdio: "pipe",
  });
}
