import {
  type CallOptions as GrpcOptions,
  type ClientDuplexStream,
  type ClientReadableStream,
  Metadata,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { sleep } from "@trireme/base";
import { type ClientTls, ServerPool } from "@trireme/client";
import { type CallKind, Connection } from "./connection.ts";
import { StatusError } from "./errors.ts";
import { errorFromCall, isTransient, isUnavailable } from "./status-error.ts";
import type { CallOptions, ConnectOptions } from "./types.ts";

export interface TransportOptions extends Omit<ConnectOptions, "ca" | "cert" | "key"> {
  readonly servers: readonly string[];
  readonly tls: ClientTls;
}

interface StreamOptions extends CallOptions {
  /** Whether the server sends a message every 2 s, and the reader ends the stream. Silence and OK are then losses. */
  readonly hasHeartbeats: boolean;
}

/** Default per-call timeout. */
const TIMEOUT_MS = 10_000;

/** Timeout for connecting to one server, including TLS. */
const CONNECT_MS = 1200;

/** Timeout of the probe before a write, the same as the keepalive of reads. */
const PROBE_MS = 3000;

/** Delay before trying all servers again. */
const RETRY_MS = 250;

/** Three missed heartbeats. */
const SILENCE_MS = 6000;

/** Default for how long a stream tries to resume. */
const RESUME_MS = 120_000;

/** A stream has recovered once a call has lasted this long. Messages prove less: a failing server sends heartbeats. */
const RECOVERED_MS = 20_000;

/** grpc-js's message for a call that was never sent because no connection existed. */
const NEVER_SENT = "No connection established";

interface Call {
  cancel(): void;
}

type Open<C> = (connection: Connection, metadata: Metadata, options: GrpcOptions) => C;
type Run<A> = (...args: [...Parameters<Open<Call>>, done: (error: ServiceError | null, response: A) => void]) => Call;

/** Sends calls to the apiservers, with failover. Its methods throw StatusError. */
export class Transport {
  private readonly options: TransportOptions;
  private readonly timeoutMs: number;
  private readonly pool: ServerPool;
  /** By kind and server. */
  private readonly connections = new Map<string, Connection>();
  private readonly calls = new Set<Call>();
  private isClosed = false;

  constructor(options: TransportOptions) {
    const { servers } = options;
    if (servers.length === 0 || !servers.every((server) => /.:[1-9]\d*$/.test(server))) {
      throw new Error(`invalid servers ${JSON.stringify(servers)}: must be at least one host:port`);
    }
    this.options = options;
    this.timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    this.pool = new ServerPool(servers);
    // Rejects an invalid certificate or key before the first call.
    this.use(servers[0]!, "read").release();
  }

  get currentServer(): string {
    return this.pool.order()[0]!;
  }

  close(): void {
    this.isClosed = true;
    for (const call of this.calls) call.cancel();
    for (const server of this.pool.addresses) this.drop(server);
  }

  /** Makes a unary call. Reads are retried on other servers; writes only if they were never sent. */
  async unary<A>(what: string, kind: CallKind, { signal, timeoutMs }: CallOptions, run: Run<A>): Promise<A> {
    const deadline = Date.now() + (timeoutMs ?? this.timeoutMs);
    for (let attempt = 0; ; attempt++) {
      const response = Promise.withResolvers<A>();
      const { connection, end } = await this.start(what, kind, deadline, signal, (to, metadata) =>
        run(to, metadata, { deadline }, (error, value) => (error ? response.reject(error) : response.resolve(value))),
      );
      let error: StatusError;
      try {
        const value = await response.promise;
        this.pool.markUp(connection.server);
        return value;
      } catch (thrown) {
        error = this.failure(what, connection, signal, thrown);
      } finally {
        end();
      }
      const wasSent = error.fromServer || !error.message.includes(NEVER_SENT);
      if (kind === "write" && wasSent) throw isLost(error) ? unknown(what, error) : error;
      if (!isUnavailable(error)) throw error;
      await this.backOff(what, deadline, signal, error, attempt);
    }
  }

  /** Makes a server-streaming call, and calls `open` again to resume it after the loss of a server. */
  async *stream<A>(
    what: string,
    { signal, timeoutMs, hasHeartbeats }: StreamOptions,
    open: Open<ClientReadableStream<A>>,
  ): AsyncGenerator<A, void, undefined> {
    const deadline = Date.now() + (timeoutMs ?? Infinity);
    let resumeBy: number | undefined;
    for (let attempt = 0; ; attempt++) {
      const connectBy = Math.min(deadline, resumeBy ?? Date.now() + this.timeoutMs);
      const { call, connection, end } = await this.start(what, "read", connectBy, signal, (to, metadata) =>
        // The iterator throws the error; an error event without a listener would end the process.
        open(to, metadata, { deadline }).on("error", () => undefined),
      );
      const startedAt = Date.now();
      let error: StatusError;
      try {
        yield* hasHeartbeats ? withHeartbeats(call, this.options.heartbeatTimeoutMs) : (call as AsyncIterable<A>);
        return;
      } catch (thrown) {
        error = this.failure(what, connection, signal, thrown);
      } finally {
        end();
      }
      if (!isTransient(error) || (error.code === "Timeout" && timeoutMs !== undefined)) throw error;
      if (error.code !== "Timeout" && Date.now() - startedAt > RECOVERED_MS) resumeBy = undefined;
      resumeBy ??= Date.now() + (this.options.resumeTimeoutMs ?? RESUME_MS);
      await this.backOff(what, Math.min(deadline, resumeBy), signal, error, attempt);
    }
  }

  /** Makes a bidirectional streaming call, whose messages `run` writes and reads. A disconnect throws `Unknown`. */
  async duplex<Q, A, T>(
    what: string,
    { signal, timeoutMs }: CallOptions,
    open: Open<ClientDuplexStream<Q, A>>,
    run: (call: ClientDuplexStream<Q, A>) => Promise<T>,
  ): Promise<T> {
    const deadline = Date.now() + (timeoutMs ?? Infinity);
    const connectBy = Math.min(deadline, Date.now() + this.timeoutMs);
    const { call, connection, end } = await this.start(what, "write", connectBy, signal, (to, metadata) =>
      open(to, metadata, { deadline }).on("error", () => undefined),
    );
    try {
      return await run(call);
    } catch (thrown) {
      if (typeof (thrown as Partial<ServiceError>).code !== "number") throw thrown;
      const error = this.failure(what, connection, signal, thrown);
      throw isUnavailable(error) && !error.fromServer ? unknown(what, error) : error;
    } finally {
      end();
    }
  }

  /** Returns why each server does not serve, or undefined if it does. */
  async check({ signal, timeoutMs = CONNECT_MS }: CallOptions): Promise<Map<string, string | undefined>> {
    this.throwIfCancelled("health", signal);
    const checks = this.pool.addresses.map(async (server) => {
      const connection = this.use(server, "read");
      return [server, await connection.check(Date.now() + timeoutMs).finally(() => connection.release())] as const;
    });
    return new Map(await Promise.all(checks));
  }

  /** Starts a call on the first server that is connected by the deadline. `end` must be called. */
  private async start<C extends Call>(
    what: string,
    kind: CallKind,
    deadline: number,
    signal: AbortSignal | undefined,
    open: (connection: Connection, metadata: Metadata) => C,
  ): Promise<{ call: C; connection: Connection; end: () => void }> {
    for (;;) {
      for (const server of this.pool.order()) {
        this.throwIfCancelled(what, signal);
        const connection = this.use(server, kind);
        try {
          const isReady = await connection.isReady(Math.min(deadline, Date.now() + CONNECT_MS));
          // A write to a server that has already failed would have an unknown outcome.
          const isSilent =
            isReady && kind === "write" && !(await connection.responds(Math.min(deadline, Date.now() + PROBE_MS)));
          this.throwIfCancelled(what, signal);
          if (isReady && !isSilent) return this.track(open(connection, this.metadata()), connection, signal);
          this.pool.markDown(server);
          if (isSilent) this.drop(server);
        } finally {
          connection.release();
        }
      }
      if (Date.now() + RETRY_MS >= deadline) {
        const reasons = [...(await this.check({ signal, timeoutMs: RETRY_MS }))];
        const lines = reasons.map(([server, reason]) => `\n  ${server}: ${reason ?? "connected too late"}`);
        throw unavailable(`${what}: no server is reachable${lines.join("")}`);
      }
      await sleep(RETRY_MS);
    }
  }

  private track<C extends Call>(call: C, connection: Connection, signal: AbortSignal | undefined) {
    const cancel = (): void => call.cancel();
    signal?.addEventListener("abort", cancel);
    this.calls.add(call);
    const end = (): void => {
      signal?.removeEventListener("abort", cancel);
      this.calls.delete(call);
      cancel();
      connection.release();
    };
    return { call, connection: connection.retain(), end };
  }

  /** Returns the connection to a server, which the caller must release. */
  private use(server: string, kind: CallKind): Connection {
    const key = `${kind} ${server}`;
    if (!this.connections.has(key)) this.connections.set(key, new Connection(server, kind, this.options.tls));
    return this.connections.get(key)!.retain();
  }

  private drop(server: string): void {
    for (const [key, connection] of this.connections) {
      if (connection.server === server && this.connections.delete(key)) connection.release();
    }
  }

  /** Converts the error of a call, and leaves a failed server. Throws `Cancelled` if the caller has ended the call. */
  private failure(what: string, { server }: Connection, signal: AbortSignal | undefined, thrown: unknown): StatusError {
    this.throwIfCancelled(what, signal);
    const error = errorFromCall(thrown as ServiceError, what);
    if (isUnavailable(error) || isLost(error)) {
      this.pool.markDown(server);
      // Behind a load balancer, only a new connection reaches another server.
      this.drop(server);
    }
    return error;
  }

  /** Waits before the next attempt. Throws if the deadline leaves no time for it. */
  private async backOff(
    what: string,
    deadline: number,
    signal: AbortSignal | undefined,
    cause: StatusError,
    attempt: number,
  ) {
    // The delay that a server requests applies once each server has been tried.
    const delayMs = (attempt < this.pool.addresses.length ? undefined : cause.retryAfterMs) ?? RETRY_MS;
    if (Date.now() + delayMs >= deadline) throw cause.fromServer ? cause : unavailable(cause.message, cause);
    await sleep(delayMs, signal).catch(() => this.throwIfCancelled(what, signal));
  }

  private throwIfCancelled(what: string, signal: AbortSignal | undefined): void {
    if (!this.isClosed && signal?.aborted !== true) return;
    const message = `${what}: ${this.isClosed ? "the client is closed" : "cancelled"}`;
    throw new StatusError("Cancelled", message, { grpcCode: status.CANCELLED, cause: signal?.reason });
  }

  /** Returns metadata with the token and impersonation headers. */
  private metadata(): Metadata {
    const metadata = new Metadata();
    const { token, impersonate } = this.options;
    if (token !== undefined) {
      metadata.set("authorization", `Bearer ${typeof token === "string" ? token : token()}`);
    }
    if (impersonate !== undefined) {
      metadata.set("impersonate-user", impersonate.user);
      for (const group of impersonate.groups ?? []) metadata.add("impersonate-group", group);
    }
    return metadata;
  }
}

/** Yields the messages of a call, and fails after silence or its end. The reader's own time is not counted. */
async function* withHeartbeats<A>(call: ClientReadableStream<A>, silenceMs = SILENCE_MS): AsyncGenerator<A, never> {
  const lost = (details: string): Error => Object.assign(new Error(details), { code: status.UNAVAILABLE, details });
  const arm = () => setTimeout(() => call.destroy(lost(`the server sent nothing for ${silenceMs} ms`)), silenceMs);
  let timer = arm();
  try {
    for await (const message of call as AsyncIterable<A>) {
      clearTimeout(timer);
      yield message;
      timer = arm();
    }
  } finally {
    clearTimeout(timer);
  }
  throw lost("the server ended the stream");
}

/** Whether a call ended without a response of the server. */
function isLost(error: StatusError): boolean {
  return !error.fromServer && (isUnavailable(error) || error.code === "Timeout");
}

function unavailable(message: string, cause?: StatusError): StatusError {
  return new StatusError("ServiceUnavailable", message, { grpcCode: status.UNAVAILABLE, cause });
}

function unknown(what: string, cause: StatusError): StatusError {
  const message = `${what}: request sent, but no response received, so it may have taken effect: ${cause.message}`;
  return new StatusError("Unknown", message, { grpcCode: cause.grpcCode, cause });
}
