import { type Clock, TriremeError, afterIterations, sleep, systemClock, whenClosed } from "@trireme/base";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import { ApiServer, ExchangeError, type OpenedRequest, type Outgoing } from "./api-server.ts";
import type { ClientTls } from "./client-tls.ts";
import { type ClientMetrics, clientMetrics } from "./metrics.ts";
import type { Response } from "./multiplexer.ts";
import { ServerPool } from "./server-pool.ts";
import { type ClientTiming, DEFAULT_TIMING } from "./timing.ts";
import type { RawResponse } from "./types.ts";

/** Client credentials. The fields of `tls` may change; new connections use the current ones. */
export type ClientIdentity = ClientTls | { readonly tls: ClientTls };

/** Transport options; see `ClientOptions`. */
export type TransportOptions = ClientIdentity & {
  readonly servers: readonly string[];
  readonly log?: Logger;
  readonly registry?: Registry;
  readonly clock?: Clock;
  readonly timing?: Partial<ClientTiming>;
  /** Sends all reads and watches over one HTTP/2 connection per server. The servers must support HTTP/2. */
  readonly http2?: true;
};

/** Maximum response size. A list of 10,000 pods is about 50 MB. */
const MAX_RESPONSE_BYTES = 256 * 1024 * 1024;

/** Grace period for in-flight requests to a server that was removed from the list. */
const RETIRE_MS = 5000;

/** Maximum number of passes over the server list. Only reads and unsent requests are retried. */
const ROUNDS = 3;

const READS: ReadonlySet<string> = new Set(["GET", "HEAD"]);

/** A response whose body has not been read. */
export interface OpenResponse {
  readonly message: Response;
  readonly opened: OpenedRequest;
  readonly address: string;
}

/** Sends requests to the apiservers, with failover. */
export class Transport {
  readonly timing: ClientTiming;
  readonly clock: Clock;
  private readonly http2: boolean;
  private readonly pool: ServerPool;
  private readonly servers = new Map<string, ApiServer>();
  private readonly tls: ClientTls;
  private readonly log: Logger;
  private readonly metrics: ClientMetrics;
  private cancelRecheck: (() => void) | undefined;
  private closed = false;

  constructor(options: TransportOptions) {
    this.timing = { ...DEFAULT_TIMING, ...options.timing };
    this.clock = options.clock ?? systemClock;
    this.http2 = options.http2 ?? false;
    this.log = options.log ?? silentLogger;
    this.metrics = clientMetrics(options.registry);
    this.pool = new ServerPool(options.servers);
    this.tls = "tls" in options ? options.tls : options;
    for (const address of options.servers) this.server(address);
  }

  /** Replaces the server list. In-flight requests to removed servers get a short grace period. */
  setServers(addresses: readonly string[]): void {
    if (this.closed || addresses.length === 0) return;
    this.pool.replace(addresses);
    for (const address of addresses) this.server(address);
    for (const [address, server] of this.servers) {
      if (addresses.includes(address)) continue;
      this.servers.delete(address);
      this.log.info("apiserver removed from endpoints", { server: address });
      this.clock.after(RETIRE_MS, () => server.close(new Error("server removed from endpoints")));
    }
  }

  server(address: string): ApiServer {
    const known = this.servers.get(address);
    if (known !== undefined) return known;
    const server = new ApiServer(address, this.tls, this.timing, this.clock, {
      onDead: () => this.markDown(address, "not responding"),
      isReplaceable: () => this.isReplaceable(address),
      isOnly: () => this.pool.addresses.length === 1,
      http2: this.http2,
    });
    this.servers.set(address, server);
    return server;
  }

  /** Returns true if another server is ready, or if this is the only server. */
  private async isReplaceable(address: string): Promise<boolean> {
    const others = this.pool.addresses.filter((other) => other !== address);
    const ready = await Promise.all(others.map((other) => this.server(other).probe("/readyz")));
    return others.length === 0 || ready.includes(true);
  }

  get currentServer(): string {
    return this.pool.order()[0]!;
  }

  close(): void {
    this.closed = true;
    this.cancelRecheck?.();
    for (const server of this.servers.values()) server.close(new Error("client closed"));
  }

  /** Sends a request, with retries, and returns the full response regardless of its status code. */
  async call(outgoing: Outgoing, options: { signal?: AbortSignal; timeoutMs?: number } = {}): Promise<RawResponse> {
    const timeoutMs = options.timeoutMs ?? this.timing.requestMs;
    const started = this.clock.monotonic();
    return this.withDeadline(timeoutMs, options.signal, outgoing, async (attempt) => {
      const { message, opened, address } = await this.open(outgoing, false, attempt);
      const body = await readBody(message, opened);
      this.metrics.seconds.observe((this.clock.monotonic() - started) / 1000, { verb: outgoing.method, host: address });
      return { status: message.statusCode ?? 0, headers: message.headers, body };
    });
  }

  /** Opens a streaming response. The request timeout applies until its headers arrive. */
  async stream(outgoing: Outgoing, signal: AbortSignal | undefined): Promise<OpenResponse> {
    return this.withDeadline(this.timing.requestMs, signal, outgoing, (attempt) => this.open(outgoing, true, attempt));
  }

  /** Runs and retries a request under a single deadline and abort signal. Converts failures to TriremeErrors. */
  private async withDeadline<R>(
    timeoutMs: number,
    signal: AbortSignal | undefined,
    outgoing: Outgoing,
    run: (attempt: Attempt) => Promise<R>,
  ): Promise<R> {
    const what = `${outgoing.method} ${outgoing.path}`;
    if (this.closed) throw new TriremeError("Cancelled", `${what}: client closed`);
    if (signal?.aborted === true) throw new TriremeError("Cancelled", `${what}: cancelled`);
    const attempt: Attempt = { current: undefined, server: undefined, stopped: undefined, wake: undefined };
    const stop = (why: "timeout" | "cancelled"): void => {
      attempt.stopped ??= why;
      // The server may be alive but unable to serve. It is preferred again once it is ready.
      if (why === "timeout" && attempt.server !== undefined) this.markDown(attempt.server, "request timed out");
      attempt.current?.abort(new Error(why));
      attempt.wake?.();
    };
    const cancelTimer = afterIterations(this.clock, timeoutMs, () => stop("timeout"));
    const onAbort = (): void => stop("cancelled");
    signal?.addEventListener("abort", onAbort, { once: true });
    try {
      for (let round = 1; ; round++) {
        try {
          return await run(attempt);
        } catch (thrown) {
          const isSafe = thrown instanceof ExchangeError && (READS.has(outgoing.method) || !thrown.sent);
          const retry = isSafe && round < ROUNDS && attempt.stopped === undefined && !this.closed;
          if (!retry) throw this.failure(what, outgoing, attempt, timeoutMs, thrown);
          await this.pause(attempt);
          if (attempt.stopped !== undefined) throw this.failure(what, outgoing, attempt, timeoutMs, thrown);
        }
      }
    } finally {
      cancelTimer();
      signal?.removeEventListener("abort", onAbort);
    }
  }

  /** Waits before the next attempt. The timer keeps the process alive. */
  private async pause(attempt: Attempt): Promise<void> {
    const woken = new AbortController();
    attempt.wake = () => woken.abort();
    await sleep(this.timing.retryMs, woken.signal).catch(() => undefined);
    attempt.wake = undefined;
  }

  private failure(what: string, out: Outgoing, attempt: Attempt, timeoutMs: number, cause: unknown): TriremeError {
    if (!(cause instanceof ExchangeError)) return cause as TriremeError;
    const mayHaveTakenEffect = cause.sent && !READS.has(out.method);
    if (mayHaveTakenEffect) {
      return new TriremeError(
        "Unknown",
        `${what}: request sent, but no response received, so it may have taken effect: ${cause.message}`,
        {
          cause,
        },
      );
    }
    if (attempt.stopped === "cancelled" || this.closed)
      return new TriremeError("Cancelled", `${what}: cancelled`, { cause });
    if (attempt.stopped === "timeout") {
      return new TriremeError("Timeout", `${what}: no response within ${timeoutMs} ms`, { cause });
    }
    return new TriremeError("ServiceUnavailable", `${what}: no apiserver is reachable: ${cause.message}`, {
      cause,
      reason: "ServerUnreachable",
    });
  }

  /** Tries each server in turn until one returns a usable response. */
  private async open(outgoing: Outgoing, isLongRunning: boolean, attempt: Attempt): Promise<OpenResponse> {
    const isRead = READS.has(outgoing.method);
    const problems: string[] = [];
    let last: ExchangeError | undefined;
    let unavailable: OpenResponse | undefined;
    for (const address of this.pool.order()) {
      const server = this.server(address);
      const opened = server.open(outgoing, isLongRunning);
      attempt.current = opened;
      attempt.server = address;
      if (attempt.stopped !== undefined) opened.abort(new Error(attempt.stopped));
      try {
        const message = await opened.response;
        this.pool.markUp(address);
        const code = message.statusCode ?? 0;
        this.metrics.requests.inc({ code, method: outgoing.method, host: server.address });
        const response: OpenResponse = { message, opened, address: server.address };
        if (code !== 503 && unavailable !== undefined) this.skip(unavailable);
        // Retry reads on another server after a 503. A write may have taken effect, so its 503 is final.
        if (code !== 503 || !isRead) return response;
        unavailable?.message.destroy();
        unavailable = response;
      } catch (thrown) {
        if (!(thrown instanceof ExchangeError)) throw thrown;
        this.metrics.requests.inc({ code: "<error>", method: outgoing.method, host: server.address });
        last = thrown;
        problems.push(thrown.message);
        if (attempt.stopped !== undefined || this.closed) throw thrown;
        this.markDown(address, thrown.message);
        if (thrown.sent && !isRead) throw thrown;
      }
    }
    if (unavailable !== undefined) {
      // The deadline must abort this response's body, not the request to the last server.
      attempt.current = unavailable.opened;
      return unavailable;
    }
    throw new ExchangeError(problems.join("; "), last?.sent ?? false, last);
  }

  /** Discards a 503 after another server has responded, and marks its server as down. */
  private skip({ message, address }: OpenResponse): void {
    message.destroy();
    this.markDown(address, "service unavailable");
  }

  private markDown(address: string, why: string): void {
    if (this.closed || !this.pool.addresses.includes(address)) return;
    this.pool.markDown(address);
    this.metrics.failovers.inc();
    this.log.debug("apiserver marked as down", { server: address, reason: why });
    this.recheckLater();
  }

  /** Schedules readiness probes of failed servers, so that the client fails back once its preferred server recovers. */
  private recheckLater(): void {
    if (this.cancelRecheck !== undefined || this.closed || this.pool.addresses.length === 1) return;
    this.cancelRecheck = this.clock.after(this.timing.recheckMs, () => {
      void this.recheck().finally(() => {
        this.cancelRecheck = undefined;
        if (this.pool.down().length > 0) this.recheckLater();
      });
    });
  }

  private async recheck(): Promise<void> {
    await Promise.all(
      this.pool.down().map(async (address) => {
        if (await this.server(address).probe("/readyz")) this.pool.markUp(address);
      }),
    );
  }
}

/** State of one request, shared across its retries. */
interface Attempt {
  current: OpenedRequest | undefined;
  server: string | undefined;
  stopped: "timeout" | "cancelled" | undefined;
  /** Cuts the retry delay short. */
  wake: (() => void) | undefined;
}

/** Reads a response body. Connection failures are reported as an ExchangeError with `sent` set. */
function readBody(message: Response, opened: OpenedRequest): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    message.on("data", (chunk: Buffer) => {
      opened.onActivity();
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > MAX_RESPONSE_BYTES) {
        opened.abort(new Error("too large"));
        reject(new TriremeError("RequestEntityTooLarge", `the response is larger than ${MAX_RESPONSE_BYTES} bytes`));
      }
    });
    message.once("end", () => resolve(Buffer.concat(chunks)));
    message.once("error", (err) => {
      const cause = opened.aborted() ?? err;
      reject(new ExchangeError(cause.message, true, cause));
    });
    whenClosed(message, () => {
      if (message.readableEnded) return;
      reject(new ExchangeError("connection closed before the end of the response", true, undefined));
    });
  });
}
