import { STANDALONE_PERIOD_MS, TriremeError } from "@trireme/base";
import { MAX_PAYLOAD_BYTES } from "./bus.ts";
import type { NatsSigner } from "./jwt.ts";

/** Paths to the PEM-encoded certificate, private key, and CA bundle for verifying peers. */
export interface NatsTlsFiles {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
  /** SHA-256 (hex) of the only public keys (SPKI) that peers may have. Default: any key that the CA has certified. */
  readonly pinnedKeys?: readonly string[] | undefined;
}

/** Settings of one nats-server. The inherited TLS files apply to the client port. */
export interface NatsServerOptions extends NatsTlsFiles {
  /** Unique in the cluster, e.g. `server1`. */
  readonly serverName: string;
  readonly clusterName: string;
  /** Listen address for the client and route ports. */
  readonly listenHost: string;
  readonly clientPort?: number;
  readonly routePort?: number;
  /** `host:port` of every server in the cluster. A server ignores the route to itself. */
  readonly routes: readonly string[];
  /**
   * TLS files for inbound and outbound routes between servers. Defaults to the client port's files. NATS authorizes a
   * route by its certificate alone, so this CA should issue certificates to servers only.
   */
  readonly routeTls?: NatsTlsFiles;
  readonly operator: Pick<NatsSigner, "jwt">;
  readonly account: Pick<NatsSigner, "jwt" | "publicKey">;
  /** Monitoring port, or 0 to disable monitoring. Bound to loopback only, since it is unauthenticated. */
  readonly monitorPort?: number;
  readonly pidFile?: string;
  readonly logFile?: string;
}

/** Leaves TLS 1.2 without a cipher suite. nats-server 2.9 does not start with the option `min_version`. */
const TLS_13_SUITES = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];

/** A client is disconnected if a write to it blocks for longer than this. It then resyncs from the API. */
const WRITE_DEADLINE = "2s";

/** Detects dead peers. Two missed pings disconnect a client after about six seconds. */
const PING_INTERVAL = "2s";
/** For a server whose only route is its own. Clients detect a dead server with their own pings. */
const STANDALONE_PING_INTERVAL = `${STANDALONE_PERIOD_MS / 1000}s`;

/** A slow consumer is disconnected once this many bytes are buffered for it. */
const MAX_PENDING_BYTES = 16 * 1024 * 1024;

/** Timeout for the TLS handshake. The clients of a failed server all connect at once. */
const HANDSHAKE_SECONDS = 5;

/** Enough for clusters of several hundred nodes, with room for reconnects. */
const MAX_CONNECTIONS = 4096;

function quote(text: string): string {
  if (/["\\\n\r]/.test(text))
    throw new TriremeError("BadRequest", `${JSON.stringify(text)} must not contain quotes, backslashes or newlines`);
  return `"${text}"`;
}

/** Default port for clients. */
export const NATS_CLIENT_PORT = 4222;
/** Default port for routes between servers. */
export const NATS_ROUTE_PORT = 6222;
/** Default port of the monitoring endpoints. */
export const NATS_MONITOR_PORT = 8222;

/**
 * Renders a nats-server configuration file with mutual TLS for clients and routes, and JetStream disabled. Uses
 * operator mode, so users are not listed in the file and adding a node does not require a reload.
 */
export function natsServerConfig(options: NatsServerOptions): string {
  const { monitorPort = NATS_MONITOR_PORT } = options;
  const tls = (indent: string, { certFile, keyFile, caFile, pinnedKeys }: NatsTlsFiles): string =>
    [
      "tls {",
      `  cert_file: ${quote(certFile)}`,
      `  key_file: ${quote(keyFile)}`,
      `  ca_file: ${quote(caFile)}`,
      "  verify: true",
      `  cipher_suites: [${TLS_13_SUITES.map(quote).join(", ")}]`,
      ...(pinnedKeys === undefined ? [] : [`  pinned_certs: [${pinnedKeys.map(quote).join(", ")}]`]),
      `  timeout: ${HANDSHAKE_SECONDS}`,
      "}",
    ]
      .map((line, i) => (i === 0 ? line : indent + line))
      .join("\n");
  const lines = [
    `server_name: ${quote(options.serverName)}`,
    `host: ${quote(options.listenHost)}`,
    `port: ${options.clientPort ?? NATS_CLIENT_PORT}`,
    ...(monitorPort === 0 ? [] : [`http: "${natsMonitorHost(options.listenHost)}:${monitorPort}"`]),
    ...(options.pidFile === undefined ? [] : [`pid_file: ${quote(options.pidFile)}`]),
    ...(options.logFile === undefined ? [] : [`log_file: ${quote(options.logFile)}`]),
    `max_payload: ${MAX_PAYLOAD_BYTES}`,
    `max_pending: ${MAX_PENDING_BYTES}`,
    `max_connections: ${MAX_CONNECTIONS}`,
    `write_deadline: ${quote(WRITE_DEADLINE)}`,
    `ping_interval: ${quote(options.routes.length === 1 ? STANDALONE_PING_INTERVAL : PING_INTERVAL)}`,
    "ping_max: 2",
    tls("", options),
    "cluster {",
    `  name: ${quote(options.clusterName)}`,
    `  host: ${quote(options.listenHost)}`,
    `  port: ${options.routePort ?? NATS_ROUTE_PORT}`,
    "  connect_retries: 100000",
    "  no_advertise: true",
    `  ${tls("  ", options.routeTls ?? options)}`,
    "  routes: [",
    ...options.routes.map((route) => `    ${quote(`nats-route://${route}`)}`),
    "  ]",
    "}",
    `operator: ${quote(options.operator.jwt)}`,
    // A reload removes the default account $SYS. The other servers would then retry its route forever.
    "no_sys_acc: true",
    "resolver: MEMORY",
    "resolver_preload: {",
    `  ${options.account.publicKey}: ${quote(options.account.jwt)}`,
    "}",
  ];
  return `${lines.join("\n")}\n`;
}

/** Returns the loopback address of a server's monitoring endpoint. Servers on loopback addresses share a machine. */
export function natsMonitorHost(listenHost: string): string {
  return listenHost.startsWith("127.") ? listenHost : "127.0.0.1";
}
