import { Server, ServerCredentials, ServerInterceptingCall, status } from "@grpc/grpc-js";
import type { ServerInterceptor, ServerWritableStream, ServiceError } from "@grpc/grpc-js";
import type { ErrorCode } from "@trireme/base";
import { TriremeError, errorFrom } from "@trireme/base";
import type { LogsRequest, LogsResponse } from "@trireme/proto/trireme/node/v1/node";
import { NodeServiceService } from "@trireme/proto/trireme/node/v1/node";
import { type CertificateFilter, ConnectionGuard, Shares, dropResetCalls } from "@trireme/overload";
import { CONNECTION_BOUNDS, type TlsFiles, TlsListener, certificateOfCall } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import type { PodLogs } from "../../runtime/logs/pod-logs.ts";
import type { PodStreams } from "../streams/pod-streams.ts";
import { type DialCall, type DialedPods, serveDial } from "../streams/dial.ts";
import { type StreamSource, type TunnelCall, serveTunnel } from "../streams/tunnel.ts";

/** Organization required in client certificates. The apiserver has already authorized the end user. */
const CALLERS = "system:apiservers";
const STATUS: Partial<Record<ErrorCode, number>> = {
  NotFound: status.NOT_FOUND,
  BadRequest: status.INVALID_ARGUMENT,
  Invalid: status.FAILED_PRECONDITION,
  Conflict: status.FAILED_PRECONDITION,
  Forbidden: status.PERMISSION_DENIED,
  TooManyRequests: status.RESOURCE_EXHAUSTED,
  Timeout: status.DEADLINE_EXCEEDED,
  ServiceUnavailable: status.UNAVAILABLE,
};

/** Maximum number of concurrent tunnels. Each needs a connection to the runtime and a few hundred kilobytes. */
const MAX_TUNNELS = { total: 512, perGroup: 128 };

/** Maximum number of concurrent connections to pods. Each apiserver opens at most a quarter of them for users. */
const MAX_CONNECTIONS = 2048;

/** Keepalive pings detect dead apiserver connections, so that their streams are closed. */
const KEEPALIVE = { "grpc.keepalive_time_ms": 30_000, "grpc.keepalive_timeout_ms": 10_000 };

export interface GrpcServerOptions {
  /** Returns the project in whose shares a namespace counts. */
  readonly projectOf?: (namespace: string) => string;
  readonly address: string;
  readonly port: number;
  readonly tls: TlsFiles;
  readonly filter?: CertificateFilter;
  readonly logs: PodLogs;
  readonly streams: PodStreams;
  readonly pods: DialedPods;
  readonly log: Logger;
}

/** Serves NodeService to apiservers: logs, exec, attach, port-forward and proxied connections to pods. */
export class GrpcServer {
  private readonly options: GrpcServerOptions;
  private readonly server = new Server({ interceptors: [onlyApiservers], ...KEEPALIVE });
  private readonly listener: TlsListener;
  private readonly tunnels: Shares;
  private connections = 0;

  constructor(options: GrpcServerOptions) {
    const { log, tls } = options;
    this.options = options;
    this.tunnels = new Shares({ ...MAX_TUNNELS, groupOf: options.projectOf });
    this.server.addService(NodeServiceService, {
      logs: (call: ServerWritableStream<LogsRequest, LogsResponse>) => this.logs(call),
      tunnel: (call: TunnelCall) => this.tunnel(call),
      dial: (call: DialCall) => this.dial(call),
    });
    // The listener terminates TLS and limits connections.
    const injector = this.server.createConnectionInjector(ServerCredentials.createInsecure());
    dropResetCalls(this.server);
    this.listener = new TlsListener({
      files: tls,
      connections: new ConnectionGuard(CONNECTION_BOUNDS, options.filter),
      rejectUnauthorized: true,
      onConnection: (socket) => injector.injectConnection(socket),
      onError: (message, err) => log.debug(message, { err }),
    });
  }

  /** Returns the bound port. */
  start(): Promise<number> {
    return this.listener.listen(this.options.port, this.options.address);
  }

  stop(): void {
    this.listener.close();
    this.server.forceShutdown();
    this.listener.destroyConnections();
  }

  private logs(call: ServerWritableStream<LogsRequest, LogsResponse>): void {
    const abort = new AbortController();
    call.on("cancelled", () => abort.abort());
    const chunks = this.options.logs.read(call.request, abort.signal);
    void send(chunks, call, abort.signal).catch((thrown: unknown) => call.emit("error", serviceErrorOf(thrown)));
  }

  private tunnel(call: TunnelCall): void {
    let release: (() => void) | undefined;
    const open: StreamSource["open"] = (request, signal) => {
      release = this.tunnels.tryAcquire(request.namespace);
      if (release !== undefined) return this.options.streams.open(request, signal);
      const limit = `${MAX_TUNNELS.perGroup} streams into the pods of a namespace, or ${MAX_TUNNELS.total} in total`;
      throw new TriremeError("TooManyRequests", `the node has reached its limit of ${limit}, please try again later`);
    };
    void serveTunnel(call, { open })
      .catch((thrown: unknown) => call.emit("error", serviceErrorOf(thrown)))
      .finally(() => release?.());
  }

  private dial(call: DialCall): void {
    if (this.connections >= MAX_CONNECTIONS) return exhausted(call, `${MAX_CONNECTIONS} connections to pods`);
    this.connections += 1;
    void serveDial(call, this.options.pods)
      .catch((thrown: unknown) => call.emit("error", serviceErrorOf(thrown)))
      .finally(() => (this.connections -= 1));
  }
}

function exhausted(call: DialCall, limit: string): void {
  const details = `the node has reached its limit of ${limit}, please try again later`;
  call.emit("error", { code: status.RESOURCE_EXHAUSTED, details } satisfies Partial<ServiceError>);
}

function serviceErrorOf(thrown: unknown): Partial<ServiceError> {
  const error = errorFrom(thrown);
  return { code: STATUS[error.code] ?? status.INTERNAL, details: error.message };
}

interface ByteStream {
  write(message: LogsResponse): boolean;
  once(event: "drain" | "cancelled" | "close", listener: () => void): unknown;
  end(): void;
}

async function send(chunks: AsyncIterable<Buffer>, call: ByteStream, signal: AbortSignal): Promise<void> {
  for await (const data of chunks) {
    if (signal.aborted) return;
    if (call.write({ data })) continue;
    // Back-pressure: read the file only as fast as the client does.
    await new Promise<void>((resolve) => {
      const resume = (): void => {
        signal.removeEventListener("abort", resume);
        resolve();
      };
      call.once("drain", resume);
      signal.addEventListener("abort", resume);
    });
  }
  call.end();
}

/** Rejects any caller whose client certificate is not an apiserver's. */
const onlyApiservers: ServerInterceptor = (_method, call) =>
  new ServerInterceptingCall(call, {
    start: (next) => {
      if (certificateOfCall(call)?.subject.O === CALLERS) return next();
      call.sendStatus({ code: status.PERMISSION_DENIED, details: `only ${CALLERS} may call a node's agent` });
    },
  });
