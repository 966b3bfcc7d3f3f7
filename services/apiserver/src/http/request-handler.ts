import type { TLSSocket } from "node:tls";
import { type Clock, TriremeError, errorFrom } from "@trireme/base";
import { UI_PATH, commandIn } from "@trireme/contracts";
import { type ConnectionGuard, FairSet, type InFlightLimits, type RequestPacer } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import { type AuditSink, RequestAudit, objectRefOf } from "../audit/request-audit.ts";
import type { Authenticator } from "../auth/authenticator.ts";
import { type Headers, requestedUser } from "../auth/impersonation.ts";
import { requestersFor } from "../auth/tokens/claims.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { parseFence } from "../registry/fence.ts";
import { unauthenticated } from "../request/policy.ts";
import { isTrue, timeoutOf } from "../request/query.ts";
import type { Caller } from "../request/request.ts";
import { ANONYMOUS, type User, flowOf } from "../request/user.ts";
import type { AggregatedApi, AggregatedApis } from "./aggregation/aggregated-apis.ts";
import { auditedPath } from "./audited-path.ts";
import { MAX_BODY_BYTES, MAX_UNPRIVILEGED_BODY_BYTES, readBody } from "./body.ts";
import { createBatch, isBatch } from "./create-batch.ts";
import {
  type Exchange,
  type Request,
  type Response,
  type Upgrade,
  headerOf,
  paceWrites,
  sendBytes,
  sendError,
} from "./exchange.ts";
import type { ApiMetrics, RequestLabels } from "./metrics.ts";
import { type RequestInfo, noSuchPath, resolveRequest, targetOfRequest } from "./request-info.ts";
import { type ResourceHandler, hasBody, isLongRunning, targetOf, verbOf } from "./resource-handler.ts";
import type { Route, RouteTable } from "./routes.ts";
import { authorizationIn } from "./web-socket.ts";

/**
 * Maximum duration of a request, from its headers to the last byte of the response, unless it is long-running. As in
 * Kubernetes.
 */
export const REQUEST_TIMEOUT_MS = 60_000;

/** Timeout for unauthenticated requests. These are mostly health probes, which take milliseconds. */
const UNAUTHENTICATED_TIMEOUT_MS = 10_000;

/**
 * Maximum number of unauthenticated request bodies read concurrently. At the limit, the oldest request from the busiest
 * client address is aborted.
 */
const MAX_UNAUTHENTICATED_BODIES = 64;

/** Abort reason shared by all requests. The default reason would capture a stack trace per request. */
const CLOSED = new DOMException("the response is closed", "AbortError");

export interface RequestHandlerParts {
  readonly audit: AuditSink;
  readonly authenticator: Authenticator;
  readonly pipeline: RequestPipeline;
  readonly resources: ResourceHandler;
  readonly routes: RouteTable;
  readonly aggregated: AggregatedApis;
  readonly connections: ConnectionGuard;
  readonly limits: InFlightLimits;
  readonly pacer: RequestPacer;
  readonly metrics: ApiMetrics;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The values that the metrics record for a request. */
interface Measured {
  labels: RequestLabels;
  /** The status codes of a batch's objects. Each counts as a request, so that failures appear in error rates. */
  codes?: readonly number[];
}

/**
 * Authenticates and authorizes an HTTP request, reads its body, acquires an in-flight seat and runs the handler. Errors
 * are returned as a Status.
 */
export class RequestHandler {
  private readonly parts: RequestHandlerParts;
  private readonly arriving = new FairSet<Response>({ members: MAX_UNAUTHENTICATED_BODIES });

  constructor(parts: RequestHandlerParts) {
    this.parts = parts;
    parts.metrics.observeInFlight((seat) => parts.limits.inFlight(seat));
  }

  /** Handles a request. Errors are sent to the client, so the returned promise never rejects. */
  async handle(request: Request, response: Response, upgrade?: Upgrade): Promise<void> {
    const { clock, metrics, pacer } = this.parts;
    const started = clock.monotonic();
    const closed = new AbortController();
    response.on("close", () => closed.abort(CLOSED));
    response.on("error", () => closed.abort(CLOSED));
    const resources = new RequestResources(clock, (ms) => this.fail(request, response, timedOut(ms), closed.signal));
    resources.limitTime(UNAUTHENTICATED_TIMEOUT_MS);
    const measured: Measured = { labels: { ...NO_RESOURCE, verb: request.method ?? "" } };
    const audit = this.beginAudit(request);
    const auditPath = (): void => audit.received(...auditedPath(request.method ?? "GET", request.url ?? "/"));
    try {
      const audited = upgrade && auditedUpgrade(upgrade, audit);
      const exchange = await this.authenticate(request, response, closed.signal, resources, audit, audited);
      const route = this.parts.routes.find(exchange.method, exchange.path);
      if ("stream" in request) {
        // After a GOAWAY, open streams continue and new ones are refused, which clients retry (RFC 9113, 8.7).
        await pacer.start(flowOf(exchange.caller.user), () => request.stream.session?.close());
      } else if (route?.authorize !== "public") {
        await pacer.turn(flowOf(exchange.caller.user));
      }
      closed.signal.throwIfAborted();
      if (route?.timeoutMs !== undefined && route.timeoutMs !== Infinity) resources.limitTime(route.timeoutMs);
      if (route !== undefined) resources.shortenTime(timeoutOf(exchange.query));
      if (route?.authorize === "public") await this.servePublic(route, exchange);
      else if (isBrowserAtRoot(exchange)) sendBytes(response, 302, "", "text/plain", { location: `${UI_PATH}/` });
      else await this.serveAuthenticated(route, exchange, resources, measured);
      if (measured.labels.resource === "") auditPath();
      audit.completed(response.statusCode);
    } catch (thrown) {
      auditPath();
      // A stream that the client ends has not failed.
      if (response.headersSent || response.statusCode === 101) audit.completed(response.statusCode);
      else audit.failed(thrown);
      this.fail(request, response, thrown, closed.signal);
    } finally {
      const seconds = (clock.monotonic() - started) / 1000;
      for (const code of measured.codes ?? [response.statusCode])
        metrics.request(measured.labels, code, seconds, code === 101);
      // Hold seats and memory until the client has read the response. Upgraded connections have already ended here.
      if (closed.signal.aborted || upgrade !== undefined) resources.release();
      else closed.signal.addEventListener("abort", () => resources.release(), { once: true });
    }
  }

  private beginAudit(request: Request): RequestAudit {
    const socket = "stream" in request ? request.stream.session?.socket : request.socket;
    const uri = (request.url ?? "/").replace(/^https?:\/\/[^/?]*/i, "");
    const origin = { uri, sourceIp: socket?.remoteAddress, userAgent: headerOf(request, "user-agent") };
    return new RequestAudit(this.parts.audit, origin, (request.method ?? "GET").toLowerCase());
  }

  private async authenticate(
    request: Request,
    response: Response,
    signal: AbortSignal,
    resources: RequestResources,
    audit: RequestAudit,
    upgrade?: Upgrade,
  ): Promise<Exchange> {
    const socket = socketOf(request);
    const method = request.method ?? "GET";
    const target = targetOfRequest(method, request.url ?? "/");
    const authorization = headerOf(request, "authorization") ?? (upgrade && authorizationIn(request.headers));
    const { authenticator, routes } = this.parts;
    const route = routes.find(method, target.path);
    const user = await authenticator.userOf(socket, authorization, {
      allowsStale: route?.allowsStale ?? route?.authorize === "public",
      forwardedFor: headerOf(request, "x-forwarded-for"),
    });
    audit.user = user;
    if (user !== ANONYMOUS) resources.limitTime(REQUEST_TIMEOUT_MS);
    const fence = parseFence(headerOf(request, "trireme-fence"));
    const command = commandIn((name) => headerOf(request, name));
    const credential = () => authenticator.credentialOf(socket, authorization, user);
    const requesters = () => requestersFor(credential());
    const userAgent = headerOf(request, "user-agent");
    const caller: Caller = { user, fence, command, userAgent, requesters, permissions: [] };
    let received: Promise<Buffer> | undefined;
    const receive = async (maxBytes: number): Promise<Buffer> => {
      // A request that was closed during authorization emits no `close` again, and its body may be incomplete.
      signal.throwIfAborted();
      return user === ANONYMOUS
        ? this.receiveUnauthenticated(request, response, resources)
        : this.receive(request, user, resources, maxBytes);
    };
    const defaultBytes = route?.authorize === "public" ? MAX_UNPRIVILEGED_BODY_BYTES : MAX_BODY_BYTES;
    const body = (maxBytes = defaultBytes): Promise<Buffer> => (received ??= receive(maxBytes));
    return { request, response, method, ...target, caller, credential, audit, body, signal, upgrade };
  }

  /** Reads a body. Its memory counts against the user's limits until the response is complete. */
  private async receive(request: Request, user: User, resources: RequestResources, maxBytes: number): Promise<Buffer> {
    const { limits } = this.parts;
    const arrived = limits.admit(flowOf(user), "receiving");
    try {
      return await readBody(request, headerOf(request, "content-length"), {
        maxBytes,
        reserve: (bytes) => resources.add(limits.admit(flowOf(user), "bufferedBytes", bytes)),
      });
    } finally {
      arrived();
    }
  }

  private async receiveUnauthenticated(
    request: Request,
    response: Response,
    resources: RequestResources,
  ): Promise<Buffer> {
    this.arriving.add(response, socketOf(request).remoteAddress ?? "")?.destroy();
    try {
      const limits = { maxBytes: MAX_UNPRIVILEGED_BODY_BYTES };
      const body = await readBody(request, headerOf(request, "content-length"), limits);
      // Extend the timeout: a join request waits for the store and may have to sign certificates.
      resources.limitTime(REQUEST_TIMEOUT_MS);
      return body;
    } finally {
      this.arriving.delete(response);
    }
  }

  /**
   * Serves a public route. An anonymous caller's error, such as a bad join token, counts as an authentication failure
   * on the connection.
   */
  private async servePublic(route: Route, exchange: Exchange): Promise<void> {
    try {
      await route.handle(exchange);
    } catch (thrown) {
      if (exchange.caller.user === ANONYMOUS) this.parts.connections.refuse(socketOf(exchange.request));
      throw thrown;
    }
  }

  private async serveAuthenticated(
    route: Route | undefined,
    received: Exchange,
    resources: RequestResources,
    measured: Measured,
  ): Promise<void> {
    const { limits, pacer, pipeline } = this.parts;
    const { user } = received.caller;
    if (user === ANONYMOUS) throw unauthenticated();
    paceWrites(received.response, () => pacer.turn(flowOf(user)));
    const impersonated = requestedUser(headersOf(received.request), Object.keys(received.request.headers));
    received.audit.impersonated = impersonated;
    const exchange =
      impersonated === undefined
        ? received
        : { ...received, caller: await pipeline.access.impersonate(received.caller, impersonated) };
    const aggregated = this.parts.aggregated.find(exchange.path);
    if (aggregated !== undefined) return this.serveAggregated(aggregated, exchange, resources);
    const info = route === undefined ? await resolveRequest(exchange.path, pipeline.catalog) : undefined;
    if (info !== undefined) {
      const verb = verbOf(exchange.method, info, exchange.query);
      measured.labels = labelsOf(exchange, info, verb);
      exchange.audit.received(verb, objectRefOf(info));
      return this.serveResource(exchange, info, verb, resources, measured);
    }
    const isLong = route?.timeoutMs === Infinity;
    resources.add(limits.admit(flowOf(user), isLong ? "longRunning" : "readOnly"));
    if (isLong) this.keepOpen(exchange, resources);
    await this.serveRoute(route, exchange);
  }

  private async serveAggregated(api: AggregatedApi, exchange: Exchange, resources: RequestResources): Promise<void> {
    const { aggregated, limits } = this.parts;
    const { caller, query } = exchange;
    exchange.audit.received(...auditedPath(exchange.method, exchange.request.url ?? "/"));
    await aggregated.authorize(exchange);
    resources.add(limits.admit(flowOf(caller.actor ?? caller.user), "longRunning"));
    if (isTrue(query, "watch") || exchange.upgrade !== undefined) this.keepOpen(exchange, resources);
    await aggregated.serve(exchange, api);
  }

  private async serveRoute(route: Route | undefined, exchange: Exchange): Promise<void> {
    const { caller, method, path } = exchange;
    if (route !== undefined && route.authorize !== "public") {
      await route.authorize(exchange);
      return route.handle(exchange);
    }
    await this.parts.pipeline.access.authorizePath(caller.user, method, path);
    if (!this.parts.routes.hasPath(path)) throw noSuchPath();
    throw new TriremeError("MethodNotAllowed", `the server does not allow ${method} on ${path}`);
  }

  private async serveResource(
    exchange: Exchange,
    info: RequestInfo,
    verb: string,
    resources: RequestResources,
    measured: Measured,
  ): Promise<void> {
    const { limits, resources: handler } = this.parts;
    const isLong = isLongRunning(verb, info);
    // The query of a proxy request belongs to its target.
    if (!isLong) resources.shortenTime(timeoutOf(exchange.query));
    const seat = isLong ? "longRunning" : verb === "get" || verb === "list" ? "readOnly" : "mutating";
    // Charge seats to the authenticated user, so that impersonation cannot bypass per-user limits.
    const user = exchange.caller.actor ?? exchange.caller.user;
    const takeSeats = (count: number): void => resources.add(limits.admit(flowOf(user), seat, count));
    if (hasBody(verb, info)) {
      // Take the seat only after the body has arrived, so that slow clients cannot occupy seats.
      await handler.receive(exchange, info, verb);
      takeSeats(1);
    } else {
      takeSeats(1);
      await handler.receive(exchange, info, verb);
    }
    if (isLong) this.keepOpen(exchange, resources);
    if (verb === "create" && isBatch(exchange, info))
      measured.codes = await createBatch(this.parts, exchange, targetOf(info), takeSeats);
    else await handler.serve(exchange, info, verb);
  }

  /** Lifts the timeout of a long-running request, which instead ends with its credential or permission. */
  private keepOpen({ caller, credential, response, upgrade }: Exchange, resources: RequestResources): void {
    resources.limitTime(undefined);
    resources.add(
      this.parts.authenticator.onRevoked(caller, credential, () => (upgrade?.socket ?? response).destroy()),
    );
  }

  private fail(request: Request, response: Response, thrown: unknown, signal: AbortSignal): void {
    const error = errorFrom(thrown);
    if (signal.aborted) {
      if (error.code !== "Cancelled") this.parts.log.debug("request failed after client disconnect", { err: thrown });
      return;
    }
    if (error.code === "InternalError") this.parts.log.error("request failed", { err: thrown });
    // Disconnect an HTTP/1.1 client that is still sending its body. An HTTP/2 client stops when the response ends;
    // resetting its stream would make the Go client discard the response.
    if (!request.complete && !("stream" in request) && !response.headersSent) response.setHeader("connection", "close");
    sendError(response, error);
  }
}

function isBrowserAtRoot({ caller, method, path, request }: Exchange): boolean {
  if (caller.user !== ANONYMOUS || method !== "GET" || path !== "/") return false;
  return headerOf(request, "accept")?.includes("text/html") === true;
}

/** Records the switch of protocols as the start of the response. */
function auditedUpgrade(upgrade: Upgrade, audit: RequestAudit): Upgrade {
  const detach = (): void => {
    upgrade.detach();
    audit.started(101);
  };
  return { ...upgrade, detach };
}

/** Returns the request's socket. Throws Cancelled if the connection has closed. */
function socketOf(request: Request): TLSSocket {
  const socket = "stream" in request ? request.stream.session?.socket : request.socket;
  if (socket === undefined) throw new TriremeError("Cancelled", "the connection is closed");
  return socket as TLSSocket;
}

/** The seats, memory reservations and timeout of a request, held until its response is complete. */
class RequestResources {
  private readonly clock: Clock;
  private readonly onTimeout: (ms: number) => void;
  private readonly releases: (() => void)[] = [];
  private cancelTimeout: (() => void) | undefined;
  private isReleased = false;

  constructor(clock: Clock, onTimeout: (ms: number) => void) {
    this.clock = clock;
    this.onTimeout = onTimeout;
  }

  add(release: () => void): void {
    if (this.isReleased) release();
    else this.releases.push(release);
  }

  /** Resets the timeout to `ms` from now. `undefined` disables it. */
  limitTime(ms: number | undefined): void {
    this.cancelTimeout?.();
    this.cancelTimeout =
      ms === undefined || this.isReleased ? undefined : this.clock.after(ms, () => this.onTimeout(ms));
  }

  /** Adds the timeout that the client requested. The server's own timeout still applies. */
  shortenTime(ms: number | undefined): void {
    if (ms !== undefined && ms < REQUEST_TIMEOUT_MS) this.add(this.clock.after(ms, () => this.onTimeout(ms)));
  }

  release(): void {
    this.isReleased = true;
    this.cancelTimeout?.();
    for (const release of this.releases.splice(0)) release();
  }
}

function labelsOf({ query }: Exchange, info: RequestInfo, verb: string): RequestLabels {
  const { group, version, resource, subresources } = info.resource;
  const scope = info.name !== undefined ? "resource" : info.namespace !== undefined ? "namespace" : "cluster";
  // Label only known subresources: the path is client-controlled, so cardinality would otherwise be unbounded.
  const subresource = subresources.find(({ name }) => name === info.subresource)?.name ?? "";
  return { verb, group, version, resource, subresource, scope, dry_run: query.get("dryRun") === "All" ? "All" : "" };
}

/** Returns a getter for multi-value headers, which arrive either comma-joined or as an array. */
function headersOf(request: Request): Headers {
  return (name) => {
    const value = request.headers[name];
    if (value === undefined) return [];
    return typeof value === "string" ? value.split(", ") : value;
  };
}

const NO_RESOURCE: RequestLabels = {
  verb: "",
  group: "",
  version: "",
  resource: "",
  subresource: "",
  scope: "",
  dry_run: "",
};

function timedOut(ms: number): TriremeError {
  return new TriremeError("Timeout", `the request did not complete within ${ms / 1000} s`);
}
