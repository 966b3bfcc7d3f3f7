import { type IncomingMessage, STATUS_CODES, ServerResponse } from "node:http";
import type { Http2SecureServer, ServerHttp2Stream } from "node:http2";
import type { TLSSocket } from "node:tls";
import { systemClock } from "@trireme/base";
import { type ConnectionGuard, type Port, PortListener, dropResetStreams } from "@trireme/overload";
import { HANDSHAKE_TIMEOUT_MS, type TlsFiles, createTlsServer, serveHostName } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import type { Request, Response, Upgrade } from "./exchange.ts";
import { resetHalfClosed } from "./half-closed.ts";
import { OpenConnections } from "./open-connections.ts";

const HEADERS_TIMEOUT_MS = 15_000;
const TIMEOUT_CHECK_MS = 5000;

/**
 * Keep-alive timeout. Components send requests in bursts several seconds apart, so with Node's default of 5 s each
 * burst would start with a dozen TLS handshakes.
 */
const KEEP_ALIVE_MS = 120_000;

/** TCP keepalive delay, used to detect unreachable clients on upgraded connections. */
const TCP_KEEPALIVE_MS = 30_000;

/** Maximum concurrent requests per HTTP/2 connection, as in Kubernetes. */
const MAX_STREAMS_PER_CONNECTION = 250;

/** Lets the bodies of a connection arrive in parallel. The window of each stream, 64 KiB, bounds what is buffered. */
const CONNECTION_WINDOW_BYTES = 1024 * 1024;

/** Maximum pipelined requests per HTTP/1.1 connection. Kubernetes clients do not pipeline. */
const MAX_PIPELINED = 16;

/**
 * Limit on the request line and headers of HTTP/1.1. The command of an exec request is in its URL, and Linux allows
 * 128 KiB per argument. Kubernetes allows 1 MiB, but each unauthenticated connection may buffer this much.
 */
const MAX_HEADER_BYTES = 256 * 1024;

const STATUS_OF_CLIENT_ERROR: Readonly<Record<string, number>> = {
  HPE_HEADER_OVERFLOW: 431,
  ERR_HTTP_REQUEST_TIMEOUT: 408,
};

/** A connection with its current HTTP/1.1 response. */
type HttpSocket = TLSSocket & { _httpMessage?: ServerResponse | null };

type KeyPair = Pick<TlsFiles, "cert" | "key">;

/** Handles a request. `upgrade` is set if the client requests a protocol upgrade. */
type Handler = (request: Request, response: Response, upgrade?: Upgrade) => Promise<void>;

/**
 * HTTPS server for HTTP/2 and HTTP/1.1. Client certificates are optional; the handler authenticates. nghttp2 mitigates
 * RST_STREAM, PING and SETTINGS floods (burst of 1000, 33 resets per second).
 */
export class HttpsServer {
  private readonly server: Http2SecureServer;
  private readonly listener: PortListener;
  private readonly connections: OpenConnections;
  private readonly tls: TlsFiles;
  private readonly named = new Map<string, KeyPair>();
  private isClosing = false;

  constructor(tls: TlsFiles, guard: ConnectionGuard, handle: Handler, log: Logger) {
    const options = {
      files: tls,
      connections: guard,
      allowHTTP1: true,
      // Client certificates are optional. The handler rejects invalid ones with a descriptive error.
      rejectUnauthorized: false,
      settings: { maxConcurrentStreams: MAX_STREAMS_PER_CONNECTION },
      // HTTP/1.1 options. Some are missing from the type declarations.
      headersTimeout: HEADERS_TIMEOUT_MS,
      requestTimeout: 0,
      connectionsCheckingInterval: TIMEOUT_CHECK_MS,
      // Unlike the other HTTP/1.1 options, Node.js reads these from `http1Options`.
      http1Options: { keepAliveTimeout: KEEP_ALIVE_MS, maxHeaderSize: MAX_HEADER_BYTES },
    };
    const answer = (request: Request, response: Response, upgrade?: Upgrade): void => {
      // A write after the end emits an error, which would end the process.
      response.on("error", (error) => log.debug("response failed", { err: error }));
      handle(request, response, upgrade).catch((thrown: unknown) => {
        log.error("request handler failed", { err: thrown });
        response.destroy();
      });
    };
    this.connections = new OpenConnections(guard, KEEP_ALIVE_MS, systemClock);
    this.server = createTlsServer("http2", options);
    this.server.on("request", (request, response) => {
      if (this.isClosing && "shouldKeepAlive" in response) response.shouldKeepAlive = false;
      if (request.httpVersionMajor === 1) {
        const socket = request.socket as TLSSocket;
        if (socket.destroyed || this.connections.use(socket, response) > MAX_PIPELINED) return void socket.destroy();
      }
      answer(request, response);
    });
    this.server.on("upgrade", (request: IncomingMessage, socket: TLSSocket, head: Buffer) => {
      const response = this.responseOn(socket, request);
      if (response === undefined) return;
      const detach = (): void => {
        response.statusCode = 101;
        response.detachSocket(socket);
        socket.setKeepAlive(true, TCP_KEEPALIVE_MS);
        socket.once("close", () => response.emit("close"));
      };
      answer(request, response, { socket, head, detach });
    });
    // Without a listener Node closes the connection on CONNECT.
    this.server.on("connect", (request: Request, to: TLSSocket | Response) => {
      const response = "stream" in request ? (to as Response) : this.responseOn(to as TLSSocket, request);
      if (response !== undefined) answer(request, response);
    });
    this.listener = new PortListener(this.server, HANDSHAKE_TIMEOUT_MS);
    this.tls = tls;
    tls.onChange?.(() => this.named.forEach((pair, host) => this.presentFor(host, pair)));
    dropResetStreams(this.server);
    this.follow(log);
  }

  /** Presents another certificate to clients that request `host` by SNI. It replaces an earlier one for this name. */
  presentFor(host: string, pair: KeyPair): void {
    // The context also verifies client certificates, so it must have the current authorities.
    serveHostName(this.server, host, { ...pair, ca: this.tls.ca });
    this.named.set(host, pair);
  }

  /** Starts listening and returns the bound port. Port 0 selects an ephemeral port. */
  async listen(port: Port, address: string): Promise<number> {
    return this.listener.listen(port, address);
  }

  /**
   * Disables HTTP/1.1 keep-alive ahead of {@link close}. Otherwise, a request that races with the server closing its
   * connection gets no response.
   */
  announceClose(): void {
    this.isClosing = true;
  }

  /** Stops listening, closes idle connections, and closes the remaining connections after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    const closed = this.listener.close();
    this.connections.drain();
    const timer = setTimeout(() => {
      this.connections.destroy();
      this.listener.destroyConnections();
    }, graceMs);
    await closed;
    clearTimeout(timer);
  }

  private follow(log: Logger): void {
    this.server.on("secureConnection", (socket: TLSSocket) => {
      this.connections.add(socket);
      // Log at debug level, since connection resets are routine.
      socket.on("error", (error) => log.debug("connection failed", { err: error }));
    });
    this.server.on("session", (session) => {
      this.connections.addSession(session);
      if (!session.destroyed) session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
      session.on("error", (error) => log.debug("http/2 session failed", { err: error }));
    });
    this.server.on("stream", (stream: ServerHttp2Stream) => {
      if (stream.session !== undefined) this.connections.use(stream.session.socket as TLSSocket, stream);
      stream.once("finish", () => resetHalfClosed(stream));
    });
    this.server.on("tlsClientError", (error) => log.debug("tls handshake failed", { err: error }));
    this.server.on("clientError", rejectMalformed);
    this.server.on("sessionError", (error) => log.debug("http/2 session failed", { err: error }));
  }

  /** Node provides only the socket for upgrade requests. Attach a response, so that errors are sent the usual way. */
  private responseOn(socket: HttpSocket, request: Request): ServerResponse | undefined {
    // The request is pipelined behind one whose response still uses the socket. `assignSocket` would throw.
    if (socket._httpMessage) return void socket.destroy();
    const response = new ServerResponse(request as IncomingMessage);
    response.shouldKeepAlive = false;
    response.assignSocket(socket);
    response.on("finish", () => socket.end());
    this.connections.use(socket, socket);
    return response;
  }
}

/**
 * Responds to a malformed HTTP/1.1 request and closes the connection. Node's default closes it without flushing, which
 * loses the response if the request arrives together with the end of the TLS handshake.
 */
function rejectMalformed({ code = "" }: NodeJS.ErrnoException, socket: HttpSocket): void {
  const status = STATUS_OF_CLIENT_ERROR[code] ?? (code.startsWith("HPE_") ? 400 : undefined);
  if (status === undefined || socket._httpMessage?.headersSent === true) socket.destroy();
  else if (socket.writable) {
    socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n\r\n`, () => socket.destroy());
  }
}
