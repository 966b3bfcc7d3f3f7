import type { Http2Session } from "node:http2";
import { type Server, ServerCredentials } from "@grpc/grpc-js";
import { ConnectionGuard, dropResetCalls, http2ServersOf } from "@trireme/overload";
import { CONNECTION_BOUNDS, type ClientFilter, type TlsFiles, TlsListener } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";

/** Grace period for in-flight calls on shutdown. */
const DRAIN_MS = 500;

/** With HTTP/2's default of 64 KiB, a large value would take a round trip for each 32 KiB. grpc-js has no option. */
const WINDOW_BYTES = 1024 * 1024;

function widenWindows(session: Http2Session): void {
  session.settings({ initialWindowSize: WINDOW_BYTES });
  session.setLocalWindowSize(WINDOW_BYTES);
}

/** A gRPC server behind mutual TLS. Clients must present a certificate issued by the store CA. */
export class GrpcListener {
  private readonly server: Server;
  private readonly tls: TlsListener;

  constructor(server: Server, files: TlsFiles, filter: ClientFilter, log: Logger) {
    this.server = server;
    // The injected connections are already decrypted.
    const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    dropResetCalls(server);
    for (const one of http2ServersOf(server)) one.on("session", widenWindows);
    this.tls = new TlsListener({
      files,
      connections: new ConnectionGuard(CONNECTION_BOUNDS, filter),
      rejectUnauthorized: true,
      onConnection: (socket) => injector.injectConnection(socket),
      onError: (message, err) => log.debug(message, { err }),
    });
  }

  async listen(port: number, address: string): Promise<void> {
    await this.tls.listen(port, address);
  }

  /** Stops listening, waits up to {@link DRAIN_MS} for in-flight calls, and closes the connections. */
  async close(): Promise<void> {
    this.tls.close();
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, DRAIN_MS);
      this.server.tryShutdown(() => {
        clearTimeout(timer);
        resolve();
      });
    });
    this.tls.destroyConnections();
  }
}
