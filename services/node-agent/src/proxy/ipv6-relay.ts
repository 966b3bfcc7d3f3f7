import { type Server, type Socket, connect, createServer } from "node:net";
import type { Logger } from "@trireme/telemetry";

/** Each connection costs the agent two sockets and their buffers. Further clients are disconnected. */
const MAX_CONNECTIONS = 2048;
/** Idle time after which TCP keep-alive probes detect a client that has vanished. */
const KEEP_ALIVE_MS = 60_000;
/** The errors of a kernel without IPv6. */
const NO_IPV6 = new Set(["EAFNOSUPPORT", "EADDRNOTAVAIL"]);

const isUnsupported = (error: Error): boolean => NO_IPV6.has((error as NodeJS.ErrnoException).code ?? "");

/** Returns the error with which haproxy would fail to listen on an IPv6 port. Its own listener shares the port. */
export function ipv6ListenError(port: number): Promise<Error | undefined> {
  return new Promise((resolve) => {
    const probe = createServer((socket) => socket.destroy()).once("error", resolve);
    probe.listen({ host: "::", port, ipv6Only: true, reusePort: true }, () => probe.close(() => resolve(undefined)));
  });
}

/** Logs that a port is unavailable for IPv6 clients, unless the machine has no IPv6. */
export function reportListenError(log: Logger, port: number, err: Error): void {
  if (!isUnsupported(err)) log.warn("failed to listen on IPv6, serving only IPv4", { port, err });
}

/**
 * Relays TCP connections from IPv6 clients to the same port of the node's IPv4 address, where the Service rules apply.
 * Pods have no IPv6 addresses, so nftables cannot translate these connections.
 */
export class Ipv6Relay {
  private readonly address: string;
  private readonly log: Logger;
  private readonly servers = new Map<number, Server>();
  private readonly clients = new Set<Socket>();
  /** Wanted ports whose failure has been logged. */
  private readonly failed = new Set<number>();

  constructor(address: string, log: Logger) {
    this.address = address;
    this.log = log;
  }

  /** Listens on exactly these ports, and retries those that have failed. Established connections are kept. */
  update(ports: ReadonlySet<number>): void {
    for (const port of this.failed) if (!ports.has(port)) this.failed.delete(port);
    for (const [port, server] of this.servers) {
      if (ports.has(port)) continue;
      this.servers.delete(port);
      server.close();
    }
    for (const port of ports) if (!this.servers.has(port)) this.listen(port);
  }

  stop(): void {
    this.update(new Set());
    for (const client of this.clients) client.destroy();
  }

  private listen(port: number): void {
    const options = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    const server = createServer(options, (client) => this.relay(client, port));
    server.on("error", (error) => {
      if (!this.failed.has(port)) reportListenError(this.log, port, error);
      this.failed.add(port);
      if (this.servers.get(port) === server) this.servers.delete(port);
      server.close();
    });
    this.servers.set(port, server);
    server.listen({ host: "::", port, ipv6Only: true });
  }

  private relay(client: Socket, port: number): void {
    if (this.clients.size >= MAX_CONNECTIONS) return void client.destroy();
    const service = connect({ host: this.address, port, allowHalfOpen: true, noDelay: true });
    this.clients.add(client);
    client.on("close", () => {
      this.clients.delete(client);
      // After an orderly close, the Service may still have to receive buffered data.
      if (!client.readableEnded) service.destroy();
    });
    client.on("error", () => service.destroy());
    service.on("error", () => client.destroy());
    client.pipe(service).pipe(client);
  }
}
