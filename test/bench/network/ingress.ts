// The ingress proxy of a node, in its network namespace: `node ingress.ts DIR NODE SERVER PORT`. All requests are
// routed to the server. Writes `ready` once haproxy runs.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type Ingress, parseIpv4 } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import { IngressProxy, type IngressProxyOptions } from "@trireme/node-agent";
import { silentLogger } from "@trireme/telemetry";

const [dir = "", node = "", server = "", port] = process.argv.slice(2);
const metadata = { name: "web", namespace: "n" };
const backend = { service: { name: "web", port: { number: 80 } } };
const informerOf = (...objects: object[]): never => {
  const get = (_: string, name: string): unknown => (name === metadata.name ? objects[0] : undefined);
  return { synced: Promise.resolve(), list: () => objects, get, onChange: () => () => undefined } as never;
};
const informers: IngressProxyOptions["informers"] = {
  ingresses: informerOf({ metadata, spec: { ingressClassName: "trireme", defaultBackend: backend } } as Ingress),
  ingressClasses: informerOf({ metadata: { name: "trireme" }, spec: { controller: "trireme.dev/ingress" } }),
  services: informerOf({ metadata, spec: { ports: [{ port: 80 }] } }),
  slices: informerOf({
    metadata: { ...metadata, labels: { "kubernetes.io/service-name": "web" } },
    endpoints: [{ addresses: [server] }],
    ports: [{ port: Number(port) }],
  }),
};
const proxy = new IngressProxy({
  tls: { ca: Buffer.alloc(0) },
  node: "n1",
  dir,
  address: parseIpv4(node)!,
  informers,
  network: () => ({ podCidrs: [], servers: [], nodes: [] }),
  onProxiedPorts: () => undefined,
  onRejected: () => undefined,
  settings: { current: clusterSettings({}), onChange: () => undefined, synced: Promise.resolve() },
  watcher: {} as never,
  archive: { appendLogs: () => Promise.resolve() },
  events: { warning: (_, reason, message) => console.error(reason, message) },
  clock: systemClock,
  log: {
    ...silentLogger,
    info: () => console.log("ready"),
    error: (message, keys) => console.error(message, keys),
  },
});
void proxy.start();
const config = join(dir, "current/haproxy.cfg");
const waiting = setInterval(() => {
  if (!existsSync(config)) return;
  clearInterval(waiting);
  const child = spawn("haproxy", ["-W", "-S", join(dir, "master.sock"), "-f", config], { stdio: "ignore" });
  process.once("SIGTERM", () => {
    child.kill("SIGTERM");
    process.exit();
  });
}, 50);
