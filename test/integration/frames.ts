// Builds Ethernet frames as hexadecimal text, and sends them as a pod with NET_RAW can.
import { execFileSync } from "node:child_process";

export const BROADCAST = "ff:ff:ff:ff:ff:ff";

export interface Sender {
  readonly mac: string;
  readonly address: string;
}

const macOf = (mac: string): string => mac.replaceAll(":", "");
const ipOf = (address: string): string => Buffer.from(address.split(".").map(Number)).toString("hex");

/** `payload` starts with its EtherType. */
export const ethernet = (from: string, to: string, payload: string): string => macOf(to) + macOf(from) + payload;

/** Returns a gratuitous ARP request, with its EtherType. */
export const arp = ({ address, mac }: Sender): string =>
  `08060001080006040001${macOf(mac)}${ipOf(address)}000000000000${ipOf(address)}`;

/** Returns an empty UDP datagram to port 9, with its EtherType. */
export function udp(from: string, to: string): string {
  const header = Buffer.from(`4500001c0000000040110000${ipOf(from)}${ipOf(to)}`, "hex");
  let sum = 0;
  for (let at = 0; at < header.length; at += 2) sum += header.readUInt16BE(at);
  header.writeUInt16BE(0xffff - (sum % 0xffff), 10);
  return `0800${header.toString("hex")}0009000900080000`;
}

/** Node.js has no packet sockets (family 17). Perl is part of every Debian system. */
const SEND = `
my $to = pack("S n i x12", 17, 0, shift);
socket(my $socket, 17, 3, 0) or die $!;
send($socket, pack("H*", $_), 0, $to) or die $! for @ARGV;`;

/** Sends frames through the interface with this index in a network namespace. */
export function sendFrames(netns: string, ifindex: number, frames: readonly string[]): void {
  execFileSync("ip", ["netns", "exec", netns, "perl", "-e", SEND, `${ifindex}`, ...frames]);
}
