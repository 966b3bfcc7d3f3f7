// The Service proxy and announcer of node n1, in its network namespace. Each line of standard input is `{services, slices}`. Writes
// `{"synced":true}` for each update and `{"event":[name, reason, message]}` for each event. Exits at the end of the
// input.
import { createInterface } from "node:readline";
import { type EndpointSlice, type Service, parseIpv4, parseIpv4Cidr } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { Announcer, ServiceProxy } from "@trireme/node-agent";
import { silentLogger } from "@trireme/telemetry";

let objects: { services: Service[]; slices: EndpointSlice[] } = { services: [], slices: [] };
const print = (message: unknown): void => void process.stdout.write(`${JSON.stringify(message)}\n`);
const podCidr = parseIpv4Cidr("10.244.1.0/24")!;
const proxy = new ServiceProxy({
  ingress: { applyEndpoints: async () => undefined },
  node: "n1",
  services: { list: () => objects.services },
  slices: { list: () => objects.slices },
  network: () => ({
    address: parseIpv4("192.0.2.21")!,
    podCidr,
    // Overlapping pod CIDRs must not make nft reject the rules.
    podCidrs: [podCidr, parseIpv4Cidr("10.244.0.0/16")!],
    loadBalancer: "192.0.2.21-192.0.2.160",
    servers: [parseIpv4("192.0.2.11")!],
    nodes: [parseIpv4("192.0.2.21")!],
  }),
  clock: systemClock,
  log: { ...silentLogger, error: (message, keys) => process.stderr.write(`${message} ${String(keys?.["err"])}\n`) },
  events: { warning: ({ metadata }, reason, message) => print({ event: [metadata.name, reason, message] }) },
  onHealth: (health) => print({ health: Object.fromEntries(health) }),
  drainer: { applied: () => print({ synced: true }) },
  metrics: { proxySync: () => undefined },
});
const announcer = new Announcer({
  node: "n1",
  address: "192.0.2.21",
  services: { hasSynced: true, list: () => objects.services },
  clock: systemClock,
  log: silentLogger,
});
announcer.requestUpdate();
print({ ready: true });
createInterface({ input: process.stdin })
  .on("line", (line) => {
    objects = JSON.parse(line) as typeof objects;
    proxy.requestUpdate();
    announcer.requestUpdate();
  })
  .on("close", () => process.exit(0));
