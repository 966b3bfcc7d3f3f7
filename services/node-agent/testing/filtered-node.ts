/** A node's packet filter, in a network namespace of its own. Takes its folder, its address and its Services. */
import { once } from "node:events";
import { createServer } from "node:net";
import type { Service } from "@trireme/api";
import { systemClock as clock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import { silentLogger as log } from "@trireme/telemetry";
import { PacketFilter } from "../src/traffic/packet-filter.ts";

const [dir, address, json = ""] = process.argv.slice(2);
const services = JSON.parse(json) as Service[];
const source = (items: readonly object[]) => ({
  hasSynced: true,
  synced: Promise.resolve(),
  list: () => items,
  onChange: () => undefined,
});

// These sockets stand for those of the ingress proxy and the relay, and for the health checks of load balancers.
for (const { spec } of services) {
  for (const port of [spec.ports?.[0]?.port, spec.healthCheckNodePort].filter(Boolean)) {
    await once(createServer((socket) => socket.destroy()).listen(port, "::"), "listening");
  }
}
process.stdout.write("listening\n");
await once(process.stdin, "data");

const node = { metadata: { name: "n" }, status: { addresses: [{ type: "InternalIP", address }] } };
const informers = { nodes: source([node]), services: source(services), pods: source([]), policies: source([]) };
const settings = { current: clusterSettings({}), onChange: () => undefined };
const filter = new PacketFilter({ dir, address, informers, settings, warn: () => undefined, clock, log } as never);
filter.start();
await once(process.stdin.resume(), "end");
filter.stop();
process.exit(0);
