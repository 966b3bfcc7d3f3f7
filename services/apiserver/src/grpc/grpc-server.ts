import { Server, ServerCredentials } from "@grpc/grpc-js";
import { MAX_MANIFEST_BYTES } from "@trireme/api";
import { type Port, dropResetCalls } from "@trireme/overload";
import { TlsListener } from "@trireme/pki";
import { HealthService as HealthDefinition } from "@trireme/proto/grpc/health/v1/health";
import { ServerReflectionService as ReflectionV1 } from "@trireme/proto/grpc/reflection/v1/reflection";
import { ServerReflectionService as ReflectionV1Alpha } from "@trireme/proto/grpc/reflection/v1alpha/reflection";
import { DeployServiceService } from "@trireme/proto/trireme/api/v1/deploy";
import { ManifestServiceService } from "@trireme/proto/trireme/api/v1/manifest";
import { CallAuthenticator, type GrpcParts } from "./call-authenticator.ts";
import { deployService } from "./deploy-service.ts";
import { HealthService } from "./health.ts";
import { manifestService } from "./manifest-service.ts";
import { reflectionHandler, servicesOf } from "./reflection.ts";
import { CallReceiver } from "./call-receiver.ts";
import { CallHandler, MANIFESTS } from "./call-handler.ts";

/** Maximum request size: the largest manifest plus headroom for the other fields. */
const MAX_MESSAGE_BYTES = MAX_MANIFEST_BYTES + 64 * 1024;

/** Maximum response size. The JSON or the Struct of a single object can exceed 4 MiB. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;

/** Maximum concurrent calls per connection; the same as for REST. */
const MAX_CALLS_PER_CONNECTION = 250;

/** Keepalive interval. Detects unreachable clients, whose watches would otherwise stay open for hours. */
const KEEPALIVE_MS = 30_000;
const KEEPALIVE_TIMEOUT_MS = 10_000;

/** Idle connections receive a GOAWAY after this time. Clients reconnect for the next call. */
const IDLE_MS = 120_000;

/** Packages listed by reflection. */
const SERVED = ["trireme.api.", "grpc."];

/** Server for the gRPC API `trireme.api.v1`, over TLS. */
export class GrpcServer {
  private readonly server: Server;
  private readonly listener: TlsListener;
  private readonly calls: CallHandler;
  private readonly health: HealthService;

  constructor(parts: GrpcParts) {
    const { tls: files, connections, limits, metrics, log } = parts;
    this.listener = new TlsListener({
      files,
      connections,
      // Client certificates are optional. The authenticator rejects invalid certificates with a descriptive error.
      rejectUnauthorized: false,
      onConnection: (socket) => injector.injectConnection(socket),
      onError: (message, err) => log.debug(message, { err }),
    });
    const onRejected = (code: number): void => metrics.request(MANIFESTS, code, 0);
    const receiver = new CallReceiver({
      authenticator: new CallAuthenticator(parts, this.listener),
      limits,
      onRejected,
    });
    this.server = new Server({
      "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
      "grpc.max_send_message_length": MAX_RESPONSE_BYTES,
      "grpc.max_concurrent_streams": MAX_CALLS_PER_CONNECTION,
      "grpc.keepalive_time_ms": KEEPALIVE_MS,
      "grpc.keepalive_timeout_ms": KEEPALIVE_TIMEOUT_MS,
      "grpc.max_connection_idle_ms": IDLE_MS,
      // Disable channelz to avoid the overhead of per-call statistics.
      "grpc.enable_channelz": 0,
      interceptors: [receiver.interceptor],
    });
    // The listener terminates TLS, so the injected connections are secure.
    const injector = this.server.createConnectionInjector(ServerCredentials.createInsecure());
    dropResetCalls(this.server);
    this.calls = new CallHandler(parts, receiver);
    const services = servicesOf(SERVED);
    this.health = new HealthService(parts, services);
    this.server.addService(ManifestServiceService, manifestService(parts, this.calls));
    this.server.addService(DeployServiceService, deployService(parts, this.calls));
    this.server.addService(HealthDefinition, this.health.handlers());
    const serverReflectionInfo = reflectionHandler(services, this.calls);
    this.server.addService(ReflectionV1, { serverReflectionInfo });
    this.server.addService(ReflectionV1Alpha, { serverReflectionInfo });
  }

  async listen(port: Port, address: string): Promise<number> {
    return this.listener.listen(port, address);
  }

  /** Stops listening, ends streams and drains in-flight calls. Calls still open after `graceMs` are aborted. */
  async close(graceMs: number): Promise<void> {
    this.listener.close();
    this.health.close();
    this.calls.stop();
    await new Promise<void>((resolve) => {
      const timer = setTimeout(() => {
        this.server.forceShutdown();
        // A session that its client has aborted may never close by itself.
        this.listener.destroyConnections();
        resolve();
      }, graceMs);
      this.server.tryShutdown(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  }
}
