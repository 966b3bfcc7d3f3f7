/** A machine or pod of half-open.test.ts. Reads commands as lines of JSON, and prints one result for each. */
import { once } from "node:events";
import { type Socket, connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import type { Ipv4Cidr } from "@trireme/api";
import { probePort } from "@trireme/system";
import {
  type Front,
  type Peer,
  resetEarlierConnections,
  sweepConnections,
} from "../../services/node-agent/src/traffic/network/half-open.ts";

const sockets = new Set<Socket>();
let resets = 0;

function track(socket: Socket): Socket {
  sockets.add(socket);
  return socket.on("error", ({ code }: NodeJS.ErrnoException) => {
    sockets.delete(socket);
    if (code === "ECONNRESET") resets += 1;
  });
}

const commands = {
  listen: () => once(createServer((socket) => track(socket).resume()).listen(80, "0.0.0.0"), "listening"),
  connect: (host: string) => once(track(connect(80, host)).resume(), "connect"),
  /** Writes to the oldest connection. */
  send: () => [...sockets][0]!.write("request"),
  state: () => ({ open: sockets.size, resets }),
  probe: (host: string, port: number) => probePort(host, port, 500),
  sweep: (peer: Peer) => sweepConnections([peer]),
  move: (front: Front) => sweepConnections([], [front]),
  boot: (podCidr: Ipv4Cidr) => resetEarlierConnections(podCidr),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line) as [keyof typeof commands, ...never[]];
  const command: (...args: never[]) => unknown = commands[name];
  process.stdout.write(`${JSON.stringify((await command(...args)) ?? null)}\n`);
}
process.exit(0);
