/**
 * Ends half-open TCP connections: those whose other end has vanished without a reset.
 *
 * A socket accepts only a reset with its exact sequence number, which this node does not have, and an idle socket sends
 * nothing that could be rejected. So the node sends it a SYN with the address and port of its peer. The socket responds
 * with an ACK (RFC 5961, 4.2), which a live peer ignores, and which anything else rejects with a valid reset.
 */
import { type Ipv4, type Ipv4Cidr, ipv4Contains, parseIpv4 } from "@trireme/api";
import { runTool } from "@trireme/machine";
import { probePort, runProgram } from "@trireme/system";

const TABLE = "ip trireme-resets";
/** Node has no raw sockets. Instead, rules rewrite the SYNs to the ports of this loopback address. */
const SYN_ADDRESS = "127.84.0.1";
/** Each connection of a batch takes a rule and a socket. */
const BATCH = 500;
/** Long enough for the kernel to repeat the SYN once. */
const BATCH_MS = 1200;
/** Bounds the memory of a sweep, and its duration to about two minutes. */
export const MAX_CONNECTIONS = 50_000;
const LIST_TIMEOUT_MS = 60_000;
/** Longer than the 120 s between retransmissions of a socket that missed the SYN. Rules expire without the agent. */
const EXPIRY = "150s";

/** Another node. */
export interface Peer {
  readonly address: Ipv4;
  readonly podCidr: Ipv4Cidr;
  /** Whether this node resets the connections. Otherwise the peer resets those that it no longer has. */
  readonly isLost: boolean;
}

/** A Service whose connections are reset unless they lead to one of its present backends. */
export interface Front {
  /** Without a port, an address stands for all its ports. */
  readonly addresses: readonly { readonly ip: Ipv4; readonly port?: number }[];
  readonly backends: readonly Ipv4[];
}

interface Socket {
  readonly ip: Ipv4;
  readonly port: number;
}

interface Connection {
  /** The end that is not on the peer: a pod, a process of this node, or the client of a published port. */
  readonly near: Socket;
  /** The destination of the near end's packets, before address translation. */
  readonly dialed: Socket;
  readonly isLost: boolean;
}

/**
 * Returns the connection of a line of `conntrack -L`, if one end is a pod of a peer, or a former backend of a front.
 * The peer's own address counts only behind a Service, because other connections between machines may be the user's.
 * Pure.
 */
function connectionIn(line: string, peers: readonly Peer[], fronts: readonly Front[]): Connection | undefined {
  const [original, reply] = [...line.matchAll(/src=(\S+) dst=(\S+) sport=(\d+) dport=(\d+)/g)].map((match) => ({
    from: { ip: parseIpv4(match[1])!, port: Number(match[3]) },
    to: { ip: parseIpv4(match[2])!, port: Number(match[4]) },
  }));
  if (original === undefined || reply === undefined) return undefined;
  const isFormer = ({ addresses, backends }: Front): boolean =>
    addresses.some(({ ip, port = original.to.port }) => ip === original.to.ip && port === original.to.port) &&
    ![original.to.ip, ...backends].includes(reply.from.ip);
  if (fronts.some(isFormer)) return { near: original.from, dialed: original.to, isLost: true };
  for (const { address, isLost, podCidr } of peers) {
    const isBehindService = reply.from.ip === address && original.to.ip !== address;
    if (isBehindService || ipv4Contains(podCidr, reply.from.ip))
      return { near: original.from, dialed: original.to, isLost };
    if (ipv4Contains(podCidr, original.from.ip)) return { near: reply.from, dialed: reply.to, isLost };
  }
  return undefined;
}

/** Sends a SYN to each connection that {@link connectionIn} selects, and returns their number. Calls must not overlap. */
export async function sweepConnections(peers: readonly Peer[], fronts: readonly Front[] = []): Promise<number> {
  const connections: Connection[] = [];
  const onLine = (line: string): void => {
    const connection = connections.length < MAX_CONNECTIONS ? connectionIn(line, peers, fronts) : undefined;
    if (connection !== undefined) connections.push(connection);
  };
  const list = ["conntrack", "-L", "-f", "ipv4", "-p", "tcp", "--state", "ESTABLISHED"];
  await runProgram(list, { onLine, timeout: LIST_TIMEOUT_MS });
  for (let start = 0; start < connections.length; start += BATCH) {
    const batch = connections.slice(start, start + BATCH);
    await apply(batch.flatMap(renderConnection));
    await Promise.all(batch.map((_, index) => probePort(SYN_ADDRESS, index + 1, BATCH_MS)));
  }
  if (connections.length > 0) await apply([]);
  return connections.length;
}

/**
 * After a boot, resets the connections to this node's earlier pods, whose addresses no kernel answers. The rule
 * expires, because conntrack also evicts some working connections, such as those that are half-closed for minutes.
 */
export async function resetEarlierConnections(podCidr: Ipv4Cidr): Promise<void> {
  await apply([`add element ${TABLE} booted { ${podCidr} }`]);
}

function renderConnection({ dialed, isLost, near }: Connection, index: number): string[] {
  const rewrite = [
    `add rule ${TABLE} syns ip daddr ${SYN_ADDRESS} tcp dport ${index + 1} notrack`,
    `ip saddr set ${dialed.ip} tcp sport set ${dialed.port} ip daddr set ${near.ip} tcp dport set ${near.port}`,
  ].join(" ");
  const reject = `add element ${TABLE} lost { ${near.ip} . ${near.port} . ${dialed.ip} . ${dialed.port} }`;
  return isLost ? [rewrite, reject] : [rewrite];
}

/** Runs the commands after creating the table and removing the previous batch. The sets keep their elements. */
async function apply(commands: readonly string[]): Promise<void> {
  const socket = "ipv4_addr . inet_service";
  const lost = "ip saddr . tcp sport . ip daddr . tcp dport @lost";
  const base = [
    `add table ${TABLE}`,
    `add set ${TABLE} lost { type ${socket} . ${socket}; timeout ${EXPIRY}; }`,
    `add set ${TABLE} booted { type ipv4_addr; flags interval; timeout ${EXPIRY}; }`,
    `add chain ${TABLE} syns { type route hook output priority raw; }`,
    `flush chain ${TABLE} syns`,
    // Before address translation, which a reset to a port of the bridge bypasses.
    ...["prerouting", "output"].flatMap((hook) => [
      `add chain ${TABLE} ${hook} { type filter hook ${hook} priority mangle; }`,
      `flush chain ${TABLE} ${hook}`,
      // A reset passes, since it ends the other half of the connection if the peer returns.
      `add rule ${TABLE} ${hook} ${lost} tcp flags & rst == 0 reject with tcp reset`,
      `add rule ${TABLE} ${hook} ct state new tcp flags & syn == 0 ip daddr @booted reject with tcp reset`,
    ]),
  ];
  await runTool("nft", ["-f", "-"], `${[...base, ...commands].join("\n")}\n`);
}
