/** A host of a test network, in a namespace of its own. Runs one JSON command of each input line, and prints its result. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { sleep, systemClock as clock } from "@trireme/base";
import { silentLogger as log } from "@trireme/telemetry";
import { FirewallSync } from "../src/firewall/firewall-sync.ts";
import { RulesetMonitor } from "../src/firewall/ruleset-monitor.ts";

const TIMEOUT_MS = 300;
const UDP = { type: "udp4", reuseAddr: true } as const;
/** The sources of all datagrams so far. */
const sources = new Set<string>();

/** Returns "open", "silent" or an error code for `ADDRESS PROTOCOL/PORT`. The source of UDP may have a `:PORT`. */
async function probe(target: string, source: string): Promise<string> {
  const [localAddress = "", localPort = 0] = source.split(":");
  const [host = "", protocol, port] = target.split(/[ /]/);
  const outcome = (response: Promise<unknown>): Promise<string> =>
    Promise.race([response.then(() => "open"), sleep(TIMEOUT_MS).then(() => "silent")]).catch(
      ({ code }: NodeJS.ErrnoException) => code!,
    );
  if (protocol === "tcp") {
    const socket = connect({ host, port: Number(port), localAddress });
    return outcome(once(socket, "connect")).finally(() => socket.destroy());
  }
  await using socket = createSocket(UDP);
  await once(socket.bind(Number(localPort), localAddress), "listening");
  socket.send("ping", Number(port), host);
  return await outcome(once(socket, "message"));
}

async function listen(name: string): Promise<void> {
  const [protocol, port] = name.split("/");
  if (protocol === "tcp") {
    await once(createServer((socket) => socket.destroy()).listen(Number(port), "0.0.0.0"), "listening");
    return;
  }
  const socket = createSocket(UDP, (data, from) => {
    sources.add(from.address);
    socket.send(data, from.port, from.address, () => undefined);
  });
  await once(socket.bind(Number(port)), "listening");
}

const COMMANDS = {
  listen: (...ports: string[]) => Promise.all(ports.map(listen)),
  probe: (source: string, ...targets: string[]) => Promise.all(targets.map((target) => probe(target, source))),
  sources: () => [...sources],
  sync(dir: string) {
    const monitor = new RulesetMonitor(clock, log);
    monitor.start();
    new FirewallSync({ dir, monitor, onFailed: (message) => process.stderr.write(message), clock, log }).start();
    return [];
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line) as [keyof typeof COMMANDS, string];
  process.stdout.write(`${JSON.stringify(await COMMANDS[name](...args))}\n`);
}
process.exit(0);
