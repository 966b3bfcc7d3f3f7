// A node or a pod of network-shares.test.ts, in its network namespace. Each line of standard input is `[name, ...args]`
// for one of the commands below, whose result is written as a line of JSON. Exits at the end of the input.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type Socket, connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { Ipv4, Pod } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";

const NODE = "10.244.1.1" as Ipv4;
const warnings: string[] = [];
const warn = (reason: string, message: string): void => void warnings.push(`${reason}: ${message}`);
const sockets: Socket[] = [];
const udp = createSocket("udp4");
/** The number of datagrams from each address. */
const received: Record<string, number> = {};

/** Pods do not need it. */
const loadAgent = () => import("@trireme/node-agent");
const send = (port: number): Promise<unknown> => new Promise((resolve) => udp.send(".", port, NODE, resolve));

const commands = {
  /** Starts the node's servers and shares. `namespaces` is keyed by address. */
  async serve(namespaces: Record<string, string>, capacity: number): Promise<void> {
    const { ConntrackShares } = await loadAgent();
    createServer((socket) => socket.on("error", () => undefined).pipe(socket)).listen(80);
    udp.on("message", (_, { address }) => (received[address] = (received[address] ?? 0) + 1)).bind(53);
    const pods = new Map(
      Object.entries(namespaces).map(([ip, namespace]) => [ip as Ipv4, { metadata: { namespace } } as Pod]),
    );
    const log = { ...silentLogger, error: (text: string, keys?: object) => console.error(text, keys) };
    await new ConntrackShares({ pods: () => pods, capacity, warn, clock: systemClock, log }).start();
  },
  limitDns: async (rate?: string) => (await loadAgent()).limitDnsQueries(NODE, warn, rate),
  warnings: () => warnings,
  received: () => received,
  /** Opens connections, and closes them unless `isKept`. Returns false if one takes longer than `timeoutMs`. */
  async connect(count: number, isKept: boolean, timeoutMs: number): Promise<boolean> {
    for (let i = 0; i < count; i++) {
      const socket = connect(80, NODE);
      if (!(await Promise.race([once(socket, "connect"), sleep(timeoutMs)]))) {
        socket.destroy();
        return false;
      }
      if (isKept) sockets.push(socket);
      else await once(socket.end().resume(), "close");
    }
    return true;
  },
  /** Uses each open connection, and returns their number. */
  async echo(): Promise<number> {
    for (const socket of sockets) socket.write(".");
    return (await Promise.all(sockets.map((socket) => once(socket, "data")))).length;
  },
  /** Sends datagrams from one port. */
  async send(count: number, port: number): Promise<void> {
    for (let i = 0; i < count; i++) await send(port);
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line) as [keyof typeof commands, ...unknown[]];
  console.log(JSON.stringify((await (commands[name] as (...args: unknown[]) => unknown)(...args)) ?? null));
}
process.exit(0);
