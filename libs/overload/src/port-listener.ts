import { once } from "node:events";
import { type AddressInfo, Server, type Socket } from "node:net";
import { HandshakeQueue } from "./handshake-queue.ts";

/**
 * Number of listening sockets per port. Node accepts one connection per socket per event loop iteration, so with a
 * single socket, clients of a busy process would time out in the accept queue.
 */
const SOCKETS = 64;

/** Accept queue length per socket. When the queue is full, Linux drops new connections and clients retry after a second. */
const BACKLOG = 128;

/** A port number, or a socket that already listens. */
export type Port = number | Server;

/** Listens on behalf of a `node:tls`, `node:https` or `node:http2` server, and schedules its TLS handshakes. */
export class PortListener {
  private readonly server: Server;
  private readonly handshakes: HandshakeQueue;
  private readonly sockets: Server[] = [];
  private readonly connections = new Set<Socket>();

  /** `timeoutMs` limits the time from accepting a connection to the start of its handshake. */
  constructor(server: Server, timeoutMs: number) {
    this.server = server;
    this.handshakes = new HandshakeQueue((socket) => server.emit("connection", socket), timeoutMs);
  }

  /**
   * Starts listening and returns the bound port (ephemeral if `port` is 0). Rejects with EADDRINUSE if it is in use.
   */
  async listen(port: Port, host: string): Promise<number> {
    if (typeof port === "number") await this.bind(port, host);
    else this.add(port);
    // An HTTP server starts checking its timeouts on this event.
    this.server.emit("listening");
    return (this.sockets[0]!.address() as AddressInfo).port;
  }

  private async bind(port: number, host: string): Promise<void> {
    // With SO_REUSEPORT another process could share the port unnoticed, so bind it exclusively first.
    const probe = new Server();
    const free = await start(probe, { port, host });
    probe.close();
    await once(probe, "close");
    const options = { port: free, host, backlog: BACKLOG, reusePort: true };
    while (this.sockets.length < SOCKETS) await start(this.add(new Server({ noDelay: true })), options);
  }

  private add(socket: Server): Server {
    this.sockets.push(socket);
    return socket.on("connection", (connection) => {
      this.connections.add(connection.once("close", () => this.connections.delete(connection)));
      this.handshakes.add(connection);
    });
  }

  /** Stops listening. Resolves when the last connection is closed. */
  async close(): Promise<void> {
    const servers = [this.server, ...this.sockets];
    const closed = servers.map((server) => once(server, "close"));
    for (const server of servers) server.close();
    this.handshakes.clear();
    await Promise.all(closed);
  }

  /** Destroys all connections. Node does not close every connection whose HTTP/2 session a client has aborted. */
  destroyConnections(): void {
    for (const connection of this.connections) connection.destroy();
  }
}

async function start(server: Server, options: { readonly port: number; readonly host: string }): Promise<number> {
  server.listen(options);
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}
