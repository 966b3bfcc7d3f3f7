import {
  type Clock,
  PingTimeout,
  STANDALONE_PERIOD_MS,
  TriremeError,
  afterIterations,
  untilNextPeriod,
} from "@trireme/base";
import type { EventEmitter } from "node:events";
import { constants } from "node:http2";
import { type Agent, request as httpsRequest } from "node:https";
import { isIP } from "node:net";
import { Readable } from "node:stream";
import { type ConnectionOptions, type TLSSocket, connect } from "node:tls";
import { type ConnectionRequest, Handshakes, LimitedAgent } from "@trireme/overload";
import { type ClientTls, checkServer, secureContextOf } from "./client-tls.ts";
import { Multiplexer, type Response, responseOf } from "./multiplexer.ts";
import type { ClientTiming } from "./timing.ts";

/** An HTTP request. */
export interface Outgoing {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string | number>>;
  readonly body?: Buffer | (() => AsyncIterable<Buffer>) | undefined;
}

/** A request in flight. */
export interface OpenedRequest {
  readonly response: Promise<Response>;
  /** Cancels the request. Rejects `response` with `reason` or, if it has already resolved, fails the body stream. */
  abort(reason: Error): void;
  /** Returns the abort reason, or undefined if the request was not aborted. */
  aborted(): Error | undefined;
  /** Records that the server is alive. Must be called for each chunk of the response body. */
  onActivity(): void;
}

/**
 * Reports a missing or incomplete response. `sent` is false only if the server cannot have received any of the request.
 */
export class ExchangeError extends Error {
  override readonly name = "ExchangeError";
  readonly sent: boolean;
  constructor(message: string, sent: boolean, cause: unknown) {
    super(message, { cause });
    this.sent = sent;
  }
}

interface ApiServerOptions {
  readonly onDead: () => void;
  readonly isReplaceable: () => Promise<boolean>;
  /** Whether the client has no other server. */
  readonly isOnly: () => boolean;
  readonly http2: boolean;
}

/** Maximum number of connections to a server. Further requests wait. */
const MAX_CONNECTIONS = 64;

/** Consecutive failed probes after which a server is considered dead. */
const MAX_FAILED_PROBES = 2;

/** Maximum pause between probes while no server responds, in probe timeouts. */
const MAX_BACKOFF_PROBES = 3;

/** How long the handshake of a failed probe may continue, in probe timeouts. */
const HANDSHAKE_PROBES = 4;

/** Interval between TCP keepalive probes, which detect dead peers of idle connections. */
const TCP_KEEPALIVE_MS = 5000;

/**
 * Manages the connections to one apiserver and tracks its health. If the server sends nothing while requests are in
 * flight, it is probed. A partitioned server sends no RST, so TCP alone would take minutes to detect the failure.
 */
export class ApiServer {
  readonly address: string;
  private readonly host: string;
  private readonly port: number;
  private readonly tls: ClientTls;
  private certificate: ClientTls["cert"];
  /** Latest TLS session ticket. Resuming a session takes half the CPU time of a full handshake. */
  private session: Buffer | undefined;
  private readonly timing: ClientTiming;
  private readonly clock: Clock;
  private readonly onDead: () => void;
  private readonly isReplaceable: () => Promise<boolean>;
  private readonly isOnly: () => boolean;
  /** Whether the HTTP/2 connection stays within this machine, where it cannot break without an error. */
  private isLocal = false;
  private readonly handshakes = new Handshakes();
  /** Connect timeout. Doubles when an attempt times out, so that an overloaded server can still be reached. */
  private connectMs: number;
  private readonly pingTimeout: PingTimeout;
  private pooled: Agent;
  /** Dedicated agent for probes, so that they do not queue behind other requests. */
  private probing: Agent;
  private readonly multiplexer: Multiplexer | undefined;
  private readonly active = new Set<(reason: Error) => void>();
  private lastActivity = 0;
  private failedProbes = 0;
  /** Set if a probe has rejected the server's certificate since the last activity. */
  private certificateError: Error | undefined;
  private backoffMs = 0;
  private cancelTimer: (() => void) | undefined;
  private isProbing = false;

  /**
   * `onDead` is called when the server does not respond. Its requests are cancelled only if `isReplaceable` returns
   * true: if all servers are slow, new connections would slow them down further.
   */
  constructor(
    address: string,
    tls: ClientTls,
    timing: ClientTiming,
    clock: Clock,
    { onDead, isReplaceable, isOnly, http2 }: ApiServerOptions,
  ) {
    const at = address.lastIndexOf(":");
    this.address = address;
    this.host = address.slice(0, at).replace(/^\[(.*)\]$/, "$1");
    this.port = Number(address.slice(at + 1));
    if (at <= 0 || !Number.isInteger(this.port) || this.port < 1) {
      throw new TriremeError("BadRequest", `invalid server address ${JSON.stringify(address)}: must be host:port`);
    }
    this.tls = tls;
    this.certificate = tls.cert;
    // Reject an invalid certificate or key now, not at the first request.
    secureContextOf(tls);
    this.timing = timing;
    this.clock = clock;
    this.onDead = onDead;
    this.isReplaceable = isReplaceable;
    this.isOnly = isOnly;
    this.connectMs = timing.connectMs;
    this.pingTimeout = new PingTimeout(clock, timing.probeMs);
    this.pooled = this.createAgent(true);
    this.probing = this.createAgent(true, 1);
    this.multiplexer = http2 ? new Multiplexer(address, () => this.dialHttp2()) : undefined;
  }

  /** Sends a request. `isLongRunning` keeps a watch or a log from occupying a pooled HTTP/1.1 connection. */
  open(outgoing: Outgoing, isLongRunning: boolean): OpenedRequest {
    this.reloadIdentity();
    const multiplexer = outgoing.method === "GET" ? this.multiplexer : undefined;
    return multiplexer ? this.openStream(multiplexer, outgoing) : this.openRequest(outgoing, isLongRunning);
  }

  private openStream(multiplexer: Multiplexer, { path, headers }: Outgoing): OpenedRequest {
    const { promise: response, resolve, reject } = Promise.withResolvers<Response>();
    const stream = multiplexer.get(path, headers);
    const sentAt = this.clock.monotonic();
    let message: Response | undefined;
    let aborted: Error | undefined;
    const fail = (err: Error): void => {
      const cause = aborted ?? (err.cause instanceof Error ? err.cause : err);
      reject(new ExchangeError(`${this.address}: ${cause.message}`, !stream.pending, cause));
    };
    const abort = (reason: Error): void => {
      aborted ??= reason;
      // The connection may be broken, so the next attempt must not depend on it.
      if (message === undefined && this.clock.monotonic() - sentAt > this.timing.silenceMs) multiplexer.retire();
      // Destroy the stream as well, since it closes only after its reset has been written.
      stream.close(constants.NGHTTP2_CANCEL);
      stream.destroy();
      message?.destroy();
    };
    this.track(stream, abort);
    stream.once("response", (received) => {
      this.onActivity();
      message = responseOf(stream, received);
      resolve(message);
    });
    stream.on("error", fail);
    stream.once("close", () => fail(new Error("connection closed")));
    return { response, abort, aborted: () => aborted, onActivity: () => this.onActivity() };
  }

  private openRequest(outgoing: Outgoing, isLongRunning: boolean): OpenedRequest {
    let sent = false;
    let responded = false;
    const agent = isLongRunning ? this.createAgent(false) : this.pooled;
    const { promise: response, resolve, reject } = Promise.withResolvers<Response>();
    let aborted: Error | undefined;
    const connection: ConnectionRequest = { isWaiting: () => aborted === undefined };
    const req = httpsRequest({
      ...connection,
      host: this.host,
      port: this.port,
      method: outgoing.method,
      path: outgoing.path,
      headers: { ...outgoing.headers, host: this.address },
      agent,
      ...this.tlsOptions(),
    });
    const fail = (err: Error): void => {
      const cause = aborted ?? err;
      reject(new ExchangeError(`${this.address}: ${cause.message}`, sent, cause));
    };
    // Destroy the request without an error: once the response has ended, the error would be uncaught.
    const abort = (reason: Error): void => {
      aborted ??= reason;
      req.destroy();
      // Node emits no error or close event until the request is assigned a socket, so fail it here.
      if (req.socket === null) fail(reason);
    };
    this.track(req, abort);
    req.once("socket", (socket) => {
      if (req.reusedSocket || !socket.connecting) {
        sent = true;
        return;
      }
      this.followHandshake(socket as TLSSocket, abort);
      socket.once("secureConnect", () => (sent = true));
    });
    req.once("response", (message) => {
      this.onActivity();
      responded = true;
      // The body's consumer handles errors. This listener prevents an uncaught error after the consumer detaches.
      message.on("error", () => undefined);
      resolve(message);
    });
    req.on("error", fail);
    req.once("close", () => {
      if (!responded) fail(new Error("connection closed"));
      if (isLongRunning) agent.destroy();
    });
    if (typeof outgoing.body === "function") {
      // An upload may fill the link, so that probes time out.
      req.on("drain", () => this.onActivity());
      Readable.from(outgoing.body()).on("error", abort).pipe(req);
    } else req.end(outgoing.body);
    return { response, abort, aborted: () => aborted, onActivity: () => this.onActivity() };
  }

  private dialHttp2(): TLSSocket {
    const socket = connect({ host: this.host, port: this.port, ALPNProtocols: ["h2"], ...this.connectionOptions() });
    socket.setKeepAlive(true, TCP_KEEPALIVE_MS);
    // A loopback address may be that of a proxy.
    socket.once("connect", () => (this.isLocal = socket.localAddress === this.host && !this.host.startsWith("127.")));
    this.followHandshake(socket, (reason) => socket.destroy(reason));
    return socket;
  }

  /** Calls `onTimeout` if a new connection is not established in time, and saves its session tickets. */
  private followHandshake(socket: TLSSocket, onTimeout: (reason: Error) => void): void {
    const { certificate, connectMs: limitMs } = this;
    const cancel = afterIterations(this.clock, limitMs, () => {
      // Double the timeout only once for concurrent attempts.
      if (limitMs === this.connectMs) this.connectMs = Math.min(2 * limitMs, this.timing.requestMs);
      onTimeout(new Error(`no connection within ${limitMs} ms`));
    });
    socket.on("session", (session) => {
      if (certificate === this.certificate) this.session = session;
    });
    socket.once("close", cancel);
    socket.once("secureConnect", () => {
      this.connectMs = Math.max(this.connectMs / 2, this.timing.connectMs);
      cancel();
    });
  }

  /** Returns whether the server responds in time: to a PING if there is an HTTP/2 connection, otherwise to `/livez`. */
  private async isAlive(): Promise<boolean> {
    const pong = this.multiplexer?.ping();
    return pong === undefined ? this.probe("/livez") : this.pingTimeout.wait(pong);
  }

  /** Returns whether `/livez` or `/readyz` returns 200 in time. */
  async probe(path: "/livez" | "/readyz"): Promise<boolean> {
    const result = await this.probeOnce(path);
    // A closed keep-alive connection does not mean that the server is unhealthy: probe again on a new one.
    return (result === "stale" ? await this.probeOnce(path) : result) === "ok";
  }

  private probeOnce(path: string): Promise<"ok" | "failed" | "stale"> {
    this.reloadIdentity();
    return new Promise((resolve) => {
      const req = httpsRequest({
        host: this.host,
        port: this.port,
        path,
        headers: { host: this.address },
        agent: this.probing,
        ...this.tlsOptions(),
      });
      let cancel = afterIterations(this.clock, this.timing.probeMs, () => {
        resolve("failed");
        // Let a handshake finish, for the next probe. Abandoned handshakes would keep an overloaded server busy.
        if (req.reusedSocket || req.socket?.connecting !== false) req.destroy();
        else cancel = this.clock.after(HANDSHAKE_PROBES * this.timing.probeMs, () => req.destroy());
      });
      req.once("response", (message) => {
        message.resume();
        message.on("error", () => cancel());
        resolve(message.statusCode === 200 ? "ok" : "failed");
      });
      const failed = (): void => {
        cancel();
        // The next probe uses a new connection.
        resolve(req.reusedSocket && this.clock.monotonic() - startedAt < this.timing.probeMs ? "stale" : "failed");
      };
      const startedAt = this.clock.monotonic();
      req.on("error", (error) => {
        if ((req.socket as TLSSocket | null)?.authorizationError) this.certificateError = error;
        failed();
      });
      req.once("close", failed);
      req.end();
    });
  }

  /** Cancels all requests and closes all connections. */
  close(reason: Error): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
    for (const abort of [...this.active]) abort(reason);
    this.pooled.destroy();
    this.probing.destroy();
    this.multiplexer?.close();
  }

  /**
   * Switches to new connections after a certificate renewal, since existing connections and session tickets are tied to
   * the old certificate. In-flight requests continue.
   */
  private reloadIdentity(): void {
    if (this.tls.cert === this.certificate) return;
    this.certificate = this.tls.cert;
    this.session = undefined;
    this.multiplexer?.retire();
    for (const agent of [this.pooled, this.probing]) {
      for (const sockets of Object.values(agent.freeSockets)) for (const socket of sockets ?? []) socket.destroy();
    }
    this.pooled = this.createAgent(true);
    this.probing = this.createAgent(true, 1);
  }

  /** Returns the TLS options for a connection that the caller manages. */
  connectionOptions(): ConnectionOptions {
    return { ...this.tlsOptions(), checkServerIdentity: (_, certificate) => checkServer(this.name(), certificate) };
  }

  /** Returns the name or the IP address for which the server's certificate must be valid. */
  private name(): string {
    return this.tls.serverName ?? this.host;
  }

  private tlsOptions(): Pick<ConnectionOptions, "secureContext" | "servername" | "session" | "rejectUnauthorized"> {
    const { session } = this;
    const secureContext = secureContextOf(this.tls);
    // Node refuses an IP address as SNI (RFC 6066, section 3).
    const servername = isIP(this.name()) === 0 ? this.name() : "";
    const rejectUnauthorized = this.tls.insecureSkipVerify !== true;
    return { secureContext, servername, rejectUnauthorized, ...(session === undefined ? {} : { session }) };
  }

  private createAgent(keepAlive: boolean, maxSockets = MAX_CONNECTIONS): Agent {
    return new LimitedAgent(this.handshakes, {
      keepAlive,
      keepAliveMsecs: TCP_KEEPALIVE_MS,
      maxSockets,
      scheduling: "lifo",
      // Set on the agent, since Node does not reuse connections if this option is set per request.
      checkServerIdentity: (_, certificate) => checkServer(this.name(), certificate),
    });
  }

  private track(req: EventEmitter, abort: (reason: Error) => void): void {
    if (this.active.size === 0) this.onActivity();
    this.active.add(abort);
    this.scheduleCheck();
    req.once("close", () => {
      this.active.delete(abort);
      if (this.active.size === 0) {
        this.cancelTimer?.();
        this.cancelTimer = undefined;
      }
    });
  }

  private onActivity(): void {
    this.lastActivity = this.clock.monotonic();
    this.failedProbes = 0;
    this.certificateError = undefined;
    this.backoffMs = 0;
  }

  private get silenceMs(): number {
    return this.isLocal && this.isOnly() ? STANDALONE_PERIOD_MS : this.timing.silenceMs;
  }

  private scheduleCheck(): void {
    // If a probe is running, it schedules the next check when it completes.
    if (this.cancelTimer !== undefined || this.isProbing || this.active.size === 0) return;
    const leftMs = this.lastActivity + this.silenceMs - this.clock.monotonic();
    // A second server ends the longer silence.
    const dueMs = leftMs > this.timing.silenceMs ? untilNextPeriod(this.clock, this.timing.silenceMs) : leftMs;
    this.cancelTimer = this.clock.after(Math.max(this.backoffMs, dueMs), () => {
      this.cancelTimer = undefined;
      void this.checkSilence();
    });
  }

  private async checkSilence(): Promise<void> {
    const before = this.lastActivity;
    if (!this.isProbing && this.clock.monotonic() - before >= this.silenceMs) {
      this.isProbing = true;
      const alive = await this.isAlive();
      this.isProbing = false;
      if (alive) this.onActivity();
      else if (this.lastActivity === before) this.failedProbes += 1;
      const isSilent = (): boolean => this.failedProbes >= MAX_FAILED_PROBES;
      if (isSilent() && (await this.isReplaceable()) && isSilent()) {
        this.markDead();
        return;
      }
      if (isSilent()) {
        // No server responds. Either this connection is broken, or all are overloaded and probes add to their load.
        this.multiplexer?.retire();
        this.backoffMs = Math.min(MAX_BACKOFF_PROBES * this.timing.probeMs, 2 * this.backoffMs + this.timing.probeMs);
      }
    }
    this.scheduleCheck();
  }

  private markDead(): void {
    this.failedProbes = 0;
    const old = this.pooled;
    this.pooled = this.createAgent(true);
    this.onDead();
    for (const abort of [...this.active]) abort(this.certificateError ?? new Error("server is not responding"));
    old.destroy();
    this.multiplexer?.close();
  }
}
