// Replaces node:tls and PortListener in simulated processes. The simulated gRPC identifies peers itself, so a server emits a single
// connection that carries its address for gRPC's `injectConnection`.
import { EventEmitter, once } from "node:events";
import { world } from "./world.ts";

export { checkServerIdentity } from "node:tls";

/** The connection that a server emits to publish its listening address. */
export class ListenerSocket extends EventEmitter {
  readonly address: string;
  readonly authorized = true;

  constructor(address: string) {
    super();
    this.address = address;
  }

  getPeerX509Certificate(): object {
    return { fingerprint256: "" };
  }

  getPeerCertificate(): object {
    return {};
  }

  destroy(): void {
    // No-op: the process is about to exit.
  }
}

class Server extends EventEmitter {
  private port = 0;

  listen({ port, host }: { port: number; host: string }): void {
    this.port = port;
    this.emit("secureConnection", new ListenerSocket(`${host}:${port}`));
    world.after(0, () => this.emit("listening"));
  }

  address(): { port: number } {
    return { port: this.port };
  }

  close(): void {
    // No-op: the process is about to exit.
  }
}

export const createServer = (): Server => new Server();

/** Simulated PortListener with a single socket. The real one shares a port among several sockets. */
export class PortListener {
  private readonly server: Server;

  constructor(server: Server) {
    this.server = server;
  }

  async listen(port: number, host: string): Promise<number> {
    this.server.listen({ port, host });
    await once(this.server, "listening");
    return this.server.address().port;
  }

  close(): void {
    this.server.close();
  }
}
