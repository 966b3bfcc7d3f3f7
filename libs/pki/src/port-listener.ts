import { once } from "node:events";
import { type AddressInfo, Server } from "node:net";

/**
 * Number of listening sockets per port. Node accepts one connection per socket per event loop iteration, so with a
 * single socket, clients of a busy process would time out in the accept queue.
 */
const SOCKETS = 16;

/**
 * Accept queue length per socket. When the queue is full, Linux drops new connections and clients retry after a second.
 * With a longer queue, the server would start handshakes for clients that have already timed out.
 */
const BACKLOG = 64;

/** Listens on a port for a server of `node:net`, `node:tls`, `node:https` or `node:http2`. */
export class PortListener {
  private readonly server: Server;
  private readonly others: Server[] = [];

  constructor(server: Server) {
    this.server = server;
  }

  /**
   * Starts listening and returns the bound port (ephemeral if `port` is 0). Rejects with EADDRINUSE if it is in use.
   */
  async listen(port: number, host: string): Promise<number> {
    // With SO_REUSEPORT another process could share the port unnoticed, so bind it exclusively first.
    const probe = new Server();
    const free = await start(probe, { port, host });
    probe.close();
    await once(probe, "close");
    const options = { port: free, host, backlog: BACKLOG, reusePort: true };
    await start(this.server, options);
    while (this.others.length < SOCKETS - 1) {
      const other = new Server((socket) => this.server.emit("connection", socket));
      this.others.push(other);
      await start(other, options);
    }
    return free;
  }

  /** Stops listening. Resolves when the last connection is closed. */
  async close(): Promise<void> {
    const servers = [this.server, ...this.others];
    const closed = servers.map((server) => once(server, "close"));
    for (const server of servers) server.close();
    await Promise.all(closed);
  }
}

async function start(server: Server, options: { readonly port: number; readonly host: string }): Promise<number> {
  server.listen(options);
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}
