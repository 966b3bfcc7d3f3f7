import { type Server, ServerCredentials } from "@grpc/grpc-js";
import { type TlsFiles, TlsListener } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";

/** Grace period for in-flight calls on shutdown. */
const DRAIN_MS = 500;

/** A gRPC server behind mutual TLS: clients need a certificate of the store's CA. */
export class GrpcListener {
  private readonly server: Server;
  private readonly tls: TlsListener;

  constructor(server: Server, files: TlsFiles, log: Logger) {
    this.server = server;
    // The injected connections are already decrypted.
    const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    this.tls = new TlsListener({
      files,
      rejectUnauthorized: true,
      onConnection: (socket) => injector.injectConnection(socket),
      onError: (message, err) => log.debug(message, { err }),
    });
  }

  async listen(port: number, address: string): Promise<void> {
    await this.tls.listen(port, address);
  }

  /** Stops listening and closes the connections once their calls are complete, at the latest after {@link DRAIN_MS}. */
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
