import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server } from "node:https";
import type { AddressInfo } from "node:net";
import type { TLSSocket } from "node:tls";
import { hasCode } from "@trireme/base";
import { type CertificateFilter, ConnectionGuard } from "@trireme/overload";
import { type ServingTls, createTlsServer } from "@trireme/pki";
import type { Logger } from "./log.ts";
import type { Page } from "./pages.ts";

/** Request timeout. A scrape takes milliseconds. */
const REQUEST_TIMEOUT_MS = 15_000;
/** Handlers receive large bodies, also over slow links. */
const UPLOAD_TIMEOUT_MS = 600_000;

/** Connection limits: enough for several Prometheus servers, the balancer and a few clients. */
const CONNECTION_BOUNDS = { unauthenticated: 64, authenticated: 192, perUser: 64 };

/** Content type of the Prometheus text format. Used unless the page starts with `{`, which indicates JSON. */
const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/** The parts of a request that an authorizer reads. */
export interface PageRequest {
  readonly socket: TLSSocket;
  readonly authorization: string | undefined;
  readonly path: string;
}

/**
 * Resolves if the caller may read the path. Otherwise throws `Unauthorized` or `Forbidden`; any other error is served
 * as 503.
 */
export type MetricsAuthorizer = (request: PageRequest) => Promise<void>;

export interface MetricsServerOptions {
  readonly tls: ServingTls;
  readonly filter?: CertificateFilter;
  /** Pages by path, such as `/metrics`. */
  readonly pages: ReadonlyMap<string, Page>;
  /** Reasons why this process is not ready; empty if it is. Served without authentication. */
  readonly problems: () => readonly string[];
  readonly authorize: MetricsAuthorizer;
  /** Handlers for all paths under a prefix. Each must do its own authorization. */
  readonly handlers?: readonly PathHandler[];
  readonly log: Logger;
}

export interface PathHandler {
  readonly prefix: string;
  /** `path` has the prefix stripped. */
  handle(path: string, request: IncomingMessage, response: ServerResponse): Promise<void>;
}

/**
 * Serves metrics and health over HTTPS. Health endpoints (`/livez`, `/readyz`, `/healthz`) need no authentication;
 * pages require the permission that `authorize` checks. Each component of a process has its own page or port.
 */
export class MetricsServer {
  private readonly server: Server;
  private readonly options: MetricsServerOptions;
  private readonly connections: ConnectionGuard;

  constructor(options: MetricsServerOptions) {
    this.options = options;
    this.connections = new ConnectionGuard(CONNECTION_BOUNDS, options.filter);
    this.server = createTlsServer("https", {
      files: options.tls,
      connections: this.connections,
      // Client certificates are optional, since callers may send a bearer token instead.
      rejectUnauthorized: false,
      requestTimeout: options.handlers === undefined ? REQUEST_TIMEOUT_MS : UPLOAD_TIMEOUT_MS,
    });
    this.server.on("request", (request, response) => {
      // A write after the end emits an error, which would end the process.
      response.on("error", (error) => options.log.debug("response failed", { err: error }));
      this.handle(request, response).catch((thrown: unknown) => {
        options.log.error("failed to render metrics", { path: request.url, err: thrown });
        if (!response.headersSent) response.writeHead(500, { "content-type": "text/plain" });
        response.end("failed to render metrics; see the log of this process\n");
      });
    });
    this.server.headersTimeout = REQUEST_TIMEOUT_MS;
    this.server.on("tlsClientError", (error) => options.log.debug("tls handshake failed", { err: error }));
  }

  async listen(port: number, address: string): Promise<void> {
    this.server.listen(port, address);
    await once(this.server, "listening");
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  async close(): Promise<void> {
    const closed = once(this.server, "close");
    this.server.close();
    this.server.closeAllConnections();
    await closed;
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pages, problems, authorize, handlers } = this.options;
    const path = (request.url ?? "/").split("?")[0] ?? "/";
    const handler = handlers?.find(({ prefix }) => path.startsWith(prefix));
    if (handler !== undefined) {
      return handler.handle(path.slice(handler.prefix.length), request, response);
    }
    const respond = (code: number, text: string): void => {
      response.writeHead(code, { "content-type": "text/plain; charset=utf-8" }).end(text);
    };
    if (request.method !== "GET" && request.method !== "HEAD") return respond(405, "only GET is supported\n");
    if (path === "/livez") return respond(200, "ok");
    if (path === "/readyz" || path === "/healthz") {
      const found = problems();
      return found.length === 0 ? respond(200, "ok") : respond(500, `${found.join("\n")}\n`);
    }
    const socket = request.socket as TLSSocket;
    try {
      await authorize({ socket, authorization: request.headers.authorization, path });
      // The authorizer returns no user name, so connections are counted by address.
      this.connections.authenticate(socket, `${socket.remoteAddress}`);
    } catch (thrown) {
      if (hasCode(thrown, "Unauthorized")) this.connections.refuse(socket);
      const code = hasCode(thrown, "Unauthorized") ? 401 : hasCode(thrown, "Forbidden") ? 403 : 503;
      return respond(code, `${(thrown as Error).message}\n`);
    }
    // Looked up after authorization: unauthorized callers cannot probe for paths.
    const page = pages.get(path);
    if (page === undefined) {
      return respond(404, `not found; available paths: ${[...pages.keys()].join(", ")}, /livez, /readyz, /healthz\n`);
    }
    let text: string;
    try {
      text = await page();
    } catch (thrown) {
      // Return 503 rather than 500 if the process or thread that renders the page is unavailable.
      if (!hasCode(thrown, "ServiceUnavailable")) throw thrown;
      return respond(503, `${(thrown as Error).message}\n`);
    }
    const type = text.startsWith("{") ? "application/json" : METRICS_TYPE;
    response.writeHead(200, { "content-type": type, "content-length": Buffer.byteLength(text) }).end(text);
  }
}
