/** Renders the configuration of the port relay's haproxy. Pure. */
import { type BoundPort, formatBoundPort } from "@trireme/contracts";
import { USERS } from "@trireme/machine";
import { bindAddress } from "../ingress/haproxy.ts";
import { digestOf, keepAlive, processSettings, textOf } from "../ingress/process.ts";
import { CONFIG_FILE, type ProxyFiles } from "../ingress/render.ts";
import { shareRules } from "../ingress/shares.ts";
import type { HealthByPort } from "../proxy/health-checks.ts";
import type { Route } from "../proxy/loopback-ports.ts";

/** A route, or without a target a `healthCheckNodePort`. With `isRemoteOnly`, connections to ::1 are closed. */
export type RelayPort = BoundPort &
  Pick<Route, "namespace"> &
  Partial<Pick<Route, "target"> & { isRemoteOnly: boolean }>;

/** Connections over IPv6, and as many on loopback. Each has two sockets and up to 32 KiB of buffers. */
const MAX_CONNECTIONS = 4096;
const MAX_HEALTH_CONNECTIONS = 512;
/** Each port takes a file descriptor, and time at each reload. A project may have 1000 on loopback. */
export const MAX_NAMESPACE_PORTS = 3000;
/** Health expires, so that load balancers avoid a node whose agent no longer updates its rules. */
export const HEALTH_TTL_MS = 90_000;

/** Keeps the first claim of each port, up to the limit of its namespace. Returns the namespaces beyond it as well. */
export function admitPorts(claims: readonly RelayPort[]): { ports: RelayPort[]; exceeding: string[] } {
  const distinct = [...Map.groupBy(claims, formatBoundPort).values()].map(([first]) => first!);
  const groups = [...Map.groupBy(distinct, ({ namespace }) => namespace)];
  return {
    ports: groups.flatMap(([, own]) => own.slice(0, MAX_NAMESPACE_PORTS)),
    exceeding: groups.flatMap(([namespace, own]) => (own.length > MAX_NAMESPACE_PORTS ? namespace : [])),
  };
}

/** Renders the files for TCP ports. The version omits the health, which expires on disk anyway. `now` is in ms. */
export function relayFiles(dir: string, ports: readonly RelayPort[], health: HealthByPort, now: number): ProxyFiles {
  const groups = Object.groupBy(ports, ({ address, target }) =>
    target ? (address === "::" ? "ipv6" : "loopback") : "health",
  );
  const sections = [
    ...SETTINGS,
    ...frontend("ipv6", groups.ipv6, MAX_CONNECTIONS, IPV6_FRONTEND),
    // Local clients are often connection pools, which stay idle for long.
    ...frontend("loopback", groups.loopback, MAX_CONNECTIONS, ["timeout client 24h", "default_backend services"]),
    ...frontend("health", groups.health, MAX_HEALTH_CONNECTIONS, HEALTH_FRONTEND),
    ...SERVICES_BACKEND,
    ...HEALTH_BACKEND,
  ];
  const configOf = (structure: string): string =>
    textOf([...processSettings(dir, structure, USERS.relay), ...sections]);
  const structure = digestOf(configOf(""));
  const expiry = Math.floor((now + HEALTH_TTL_MS) / 1000);
  const entries = [...health].map(
    ([port, one]) => `${port} ${expiry}|${one.localEndpoints}|${JSON.stringify({ ...one, serviceProxyHealthy: true })}`,
  );
  const files = new Map([
    [CONFIG_FILE, configOf(structure)],
    ["health.map", textOf(entries)],
  ]);
  return { version: structure, structure, files };
}

const SETTINGS = [
  `  maxconn ${2 * MAX_CONNECTIONS + MAX_HEALTH_CONNECTIONS}`,
  // Start even if the limit of open files is too low for all connections.
  "  no strict-limits",
  "  nbthread 1",
  // Each change of the ports leaves a worker that serves the established connections.
  "  mworker-max-reloads 100",
  "defaults",
  "  mode tcp",
  "  option socket-stats",
  "  retries 0",
  "  timeout connect 30s",
  "  timeout server 24h",
  // The idle time of a half-closed connection.
  "  timeout client-fin 1m",
  "  timeout server-fin 1m",
  ...keepAlive("clitcpka"),
  ...keepAlive("srvtcpka"),
];

/** The name of a listener is `NAMESPACE/HOST/PORT/OWN_ADDRESS[/remote]`, so that all ports share the rules. */
function frontend(
  name: string,
  ports: readonly RelayPort[] = [],
  capacity: number,
  rules: readonly string[],
): string[] {
  if (ports.length === 0) return [];
  const binds = ports.map((one) => {
    const label = [one.namespace, one.target?.host, one.target?.port, bindAddress(one)].join("/");
    const suffix = one.isRemoteOnly ? "/remote" : "";
    return `bind ${bindAddress(one)}${one.address === "::" ? " v6only" : ""} name ${label}${suffix}`;
  });
  const lines = [
    ...binds.toSorted(),
    `maxconn ${capacity}`,
    `stick-table type string len 64 size ${capacity + 1} expire 1s store conn_cur`,
    ...shareRules("so_name,field(1,/)", name, { capacity, frontends: [name] }, "reject").map(
      (rule) => `tcp-request session ${rule}`,
    ),
    ...rules,
  ];
  return [`frontend ${name}`, ...lines.map((line) => `  ${line}`)];
}

const IPV6_FRONTEND = [
  "tcp-request session reject if { dst ::1 } { so_name -m end /remote }",
  "timeout client 1h",
  "default_backend services",
];

const SERVICES_BACKEND = [
  "backend services",
  "  tcp-request content set-dst so_name,field(2,/)",
  "  tcp-request content set-dst-port so_name,field(3,/)",
  "  server destination 0.0.0.0:0",
];

const HEALTH_FRONTEND = [
  "mode http",
  "option httpclose",
  "timeout client 5s",
  "timeout http-request 5s",
  "default_backend health-checks",
];

const healthField = (index: number): string => `dst_port,map_str(health.map),field(${index},|)`;
const HEALTH_RESPONSE = `content-type application/json lf-string %[${healthField(3)}] hdr x-load-balancing-endpoint-weight %[${healthField(2)}]`;

const HEALTH_BACKEND = [
  "backend health-checks",
  "  mode http",
  "  http-request set-var(txn.now) date",
  `  http-request return status 503 unless { ${healthField(1)},sub(txn.now) gt 0 }`,
  `  http-request return status 200 ${HEALTH_RESPONSE} if { ${healthField(2)} -m int gt 0 }`,
  `  http-request return status 503 ${HEALTH_RESPONSE}`,
];
