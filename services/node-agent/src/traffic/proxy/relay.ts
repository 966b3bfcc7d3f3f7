import { type Server, type Socket, connect, createServer } from "node:net";
import { type BoundPort, formatBoundPort } from "@trireme/extensions";
import { UdpRelay } from "@trireme/machine";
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

/** A local port, and the IPv4 address to which it is relayed. */
export interface Route extends BoundPort {
  readonly target: { readonly host: string; readonly port: number };
}

/** Relays the clients that nftables cannot translate, on IPv6 and on loopback, to addresses where Service rules apply. */
export class Relay {
  private readonly log: Logger;
  private routes = new Map<string, Route>();
  private readonly servers = new Map<string, Server | UdpRelay>();
  private readonly clients = new Set<Socket>();
  /** Wanted ports whose failure has been logged. */
  private readonly failed = new Set<string>();

  constructor(log: Logger) {
    this.log = log;
  }

  /**
   * Listens on exactly these ports, and retries those that have failed. The first route of a port applies. Established
   * connections are kept.
   */
  update(routes: readonly Route[]): void {
    this.routes = new Map(routes.toReversed().map((route) => [formatBoundPort(route), route]));
    for (const key of this.failed) if (!this.routes.has(key)) this.failed.delete(key);
    for (const [key, server] of this.servers) {
      if (this.routes.has(key)) continue;
      this.servers.delete(key);
      server.close();
    }
    for (const [key, route] of this.routes) if (!this.servers.has(key)) this.listen(key, route);
  }

  stop(): void {
    this.update([]);
    for (const client of this.clients) client.destroy();
  }

  private listen(key: string, { address, port, protocol }: Route): void {
    const target = (): Route["target"] | undefined => this.routes.get(key)?.target;
    const onError = (err: Error): void => {
      if (!this.failed.has(key) && address === "::") reportListenError(this.log, port, err);
      else if (!this.failed.has(key)) this.log.warn("failed to listen on loopback", { port: key, err });
      this.failed.add(key);
      if (this.servers.get(key) === server) this.servers.delete(key);
      server.close();
    };
    const options = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    const server: Server | UdpRelay =
      protocol === "udp"
        ? new UdpRelay(address, target).listen(port, onError)
        : createServer(options, (client) => this.relay(client, target()))
            .on("error", onError)
            .listen({ host: address, port, ipv6Only: true });
    this.servers.set(key, server);
  }

  private relay(client: Socket, target: Route["target"] | undefined): void {
    if (target === undefined || this.clients.size >= MAX_CONNECTIONS) return void client.destroy();
    const service = connect({ ...target, allowHalfOpen: true, noDelay: true });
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
