import {
  type CallOptions,
  type ChannelOptions,
  type Client,
  type ClientDuplexStream,
  type ClientReadableStream,
  Metadata,
  type ServiceError,
  connectivityState,
  status,
} from "@grpc/grpc-js";
import { TriremeError, sleep } from "@trireme/base";
import { ServerPool } from "@trireme/client";
import { HealthClient } from "@trireme/proto/grpc/health/v1/health";
import { ManifestServiceClient } from "@trireme/proto/trireme/api/v1/manifest";
import { type Identity, SLOW_KEEPALIVE, channelTo } from "./credentials.ts";
import { StatusError, errorFromCall, isUnavailable } from "./status-error.ts";

/** Addresses and credentials for the apiservers. */
export type TransportOptions = Identity & {
  /** gRPC address (`host:port`, usually port 6444) of each apiserver, in order of preference. */
  readonly servers: readonly string[];
  /** PEM-encoded cluster CA certificate. */
  readonly ca: string | Buffer;
  /** Default per-call timeout. */
  readonly timeoutMs?: number;
  /** Impersonates another user, like `kubectl --as`. */
  readonly impersonate?: { readonly user: string; readonly groups?: readonly string[] };
};

/** Per-call timeout and cancellation. */
export interface CallSettings {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** Default per-call timeout. */
const TIMEOUT_MS = 10_000;

/** Timeout for connecting to one server, including TLS. */
const CONNECT_MS = 1200;

/** Delay before trying all servers again. */
const RETRY_MS = 250;

/** grpc-js's message for a call that was never sent because no connection existed. */
const NEVER_SENT = "No connection established";

type CallKind = "read" | "write";

type Run<A> = (
  client: ManifestServiceClient,
  metadata: Metadata,
  options: CallOptions,
  done: (error: ServiceError | null, response: A) => void,
) => { cancel(): void };

/** Sends calls to the apiservers, with failover. */
export class Transport {
  readonly servers: readonly string[];
  private readonly options: TransportOptions;
  /** One client per server for reads, which fail over quickly, and one for writes and exec. */
  private readonly clients: Readonly<Record<CallKind, ReadonlyMap<string, ManifestServiceClient>>>;
  private readonly pool: ServerPool;

  constructor(options: TransportOptions) {
    if (options.servers.length === 0)
      throw new TriremeError("BadRequest", "servers must contain at least one host:port");
    this.options = options;
    this.servers = options.servers;
    this.pool = new ServerPool(options.servers);
    const clientsWith = (keepalive: ChannelOptions): Map<string, ManifestServiceClient> =>
      new Map(
        options.servers.map((address) => {
          const { credentials, options: defaults } = channelTo(address, options.ca, options);
          return [address, new ManifestServiceClient(address, credentials, { ...defaults, ...keepalive })];
        }),
      );
    this.clients = { read: clientsWith({}), write: clientsWith(SLOW_KEEPALIVE) };
  }

  /** `host:port` of the currently preferred server. */
  get currentServer(): string {
    return this.pool.order()[0]!;
  }

  /** Closes all connections. Calls in flight fail. */
  close(): void {
    for (const clients of Object.values(this.clients)) clients.forEach((client) => client.close());
  }

  /** Makes a unary call. Reads are retried on other servers; writes only if they were never sent. */
  async unary<A>(what: string, kind: CallKind, settings: CallSettings, run: Run<A>): Promise<A> {
    const deadline = Date.now() + (settings.timeoutMs ?? this.options.timeoutMs ?? TIMEOUT_MS);
    for (;;) {
      const server = await this.connect(what, kind, deadline, settings.signal);
      try {
        const response = await this.callOnce(this.clients[kind].get(server)!, what, deadline, settings.signal, run);
        this.pool.markUp(server);
        return response;
      } catch (thrown) {
        const error = thrown as StatusError;
        if (error.grpcCode === status.DEADLINE_EXCEEDED && !error.fromServer) this.pool.markDown(server);
        if (settings.signal?.aborted === true || !isUnavailable(error)) throw error;
        this.pool.markDown(server);
        const wasSent = error.fromServer || !error.message.includes(NEVER_SENT);
        if (kind === "write" && wasSent) throw error.fromServer ? error : unknown(what, error);
        await retryDelay(what, deadline, settings.signal, error);
      }
    }
  }

  /** Makes a server-streaming call, which runs until it completes, is aborted or times out. Throws StatusError. */
  async *stream<A>(
    what: string,
    settings: CallSettings,
    open: (client: ManifestServiceClient, metadata: Metadata, options: CallOptions) => ClientReadableStream<A>,
  ): AsyncGenerator<A, void, undefined> {
    const until = settings.timeoutMs === undefined ? undefined : Date.now() + settings.timeoutMs;
    const connectDeadline = Date.now() + (this.options.timeoutMs ?? TIMEOUT_MS);
    const server = await this.connect(
      what,
      "read",
      Math.min(until ?? connectDeadline, connectDeadline),
      settings.signal,
    );
    if (settings.signal?.aborted) throw cancelled(what);
    const call = open(this.clients.read.get(server)!, this.metadata(), until === undefined ? {} : { deadline: until });
    // The iterator throws the error; an error event without a listener would end the process.
    call.on("error", () => undefined);
    const onAbort = (): void => call.cancel();
    settings.signal?.addEventListener("abort", onAbort, { once: true });
    try {
      for await (const message of call as AsyncIterable<A>) yield message;
      this.pool.markUp(server);
    } catch (thrown) {
      const error = errorFromCall(thrown as ServiceError, what);
      if (settings.signal?.aborted) throw cancelled(what);
      if (isUnavailable(error)) this.pool.markDown(server);
      throw error;
    } finally {
      settings.signal?.removeEventListener("abort", onAbort);
      call.cancel();
    }
  }

  /**
   * Makes a bidirectional streaming call. `run` writes and reads messages and returns the result. Never retried: after
   * a disconnect the result is unknown, and the call throws `Unknown`.
   */
  async duplex<Q, A, T>(
    what: string,
    settings: CallSettings,
    open: (client: ManifestServiceClient, metadata: Metadata, options: CallOptions) => ClientDuplexStream<Q, A>,
    run: (call: ClientDuplexStream<Q, A>) => Promise<T>,
  ): Promise<T> {
    const { signal, timeoutMs } = settings;
    const until = timeoutMs === undefined ? undefined : Date.now() + timeoutMs;
    const connectDeadline = Date.now() + (this.options.timeoutMs ?? TIMEOUT_MS);
    const server = await this.connect(what, "write", Math.min(until ?? connectDeadline, connectDeadline), signal);
    if (signal?.aborted) throw cancelled(what);
    const call = open(this.clients.write.get(server)!, this.metadata(), until === undefined ? {} : { deadline: until });
    call.on("error", () => undefined);
    const onAbort = (): void => call.cancel();
    signal?.addEventListener("abort", onAbort, { once: true });
    try {
      return await run(call);
    } catch (thrown) {
      if (signal?.aborted) throw cancelled(what);
      if (typeof (thrown as Partial<ServiceError>).code !== "number") throw thrown;
      const error = errorFromCall(thrown as ServiceError, what);
      throw isUnavailable(error) && !error.fromServer ? unknown(what, error) : error;
    } finally {
      signal?.removeEventListener("abort", onAbort);
      call.cancel();
    }
  }

  /** Returns metadata with the token and impersonation headers. */
  metadata(): Metadata {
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

  /** Returns the health of each server; false if it does not respond in time. */
  async health(settings: CallSettings): Promise<{ readonly server: string; readonly serving: boolean }[]> {
    return Promise.all(
      this.servers.map(async (server) => {
        const channel = channelTo(server, this.options.ca, this.options);
        const client = new HealthClient(server, channel.credentials, channel.options);
        const deadline = Date.now() + (settings.timeoutMs ?? CONNECT_MS);
        try {
          const serving = await new Promise<boolean>((resolve) => {
            client.check({ service: "" }, new Metadata(), { deadline }, (error, response) => {
              resolve(error === null && response.status === SERVING);
            });
          });
          return { server, serving };
        } finally {
          client.close();
        }
      }),
    );
  }

  /** Returns the address of a connected server, preferably the current one. Tries all servers until the deadline. */
  async connect(what: string, kind: CallKind, deadline: number, signal: AbortSignal | undefined): Promise<string> {
    for (;;) {
      for (const server of this.pool.order()) {
        if (signal?.aborted === true) throw cancelled(what);
        const connectDeadline = Math.min(deadline, Date.now() + CONNECT_MS);
        if (await isConnected(this.clients[kind].get(server)!, connectDeadline)) return server;
        this.pool.markDown(server);
      }
      await retryDelay(what, deadline, signal, undefined, `no apiserver is reachable at ${this.servers.join(", ")}`);
    }
  }

  private async callOnce<A>(
    client: ManifestServiceClient,
    what: string,
    deadline: number,
    signal: AbortSignal | undefined,
    run: Run<A>,
  ): Promise<A> {
    let onAbort: (() => void) | undefined;
    try {
      return await new Promise<A>((resolve, reject) => {
        const call = run(client, this.metadata(), { deadline }, (error, response) => {
          if (error === null) resolve(response);
          else reject(signal?.aborted === true ? cancelled(what) : errorFromCall(error, what));
        });
        onAbort = () => call.cancel();
        signal?.addEventListener("abort", onAbort, { once: true });
        if (signal?.aborted === true) onAbort();
      });
    } finally {
      if (onAbort !== undefined) signal?.removeEventListener("abort", onAbort);
    }
  }
}

const SERVING = 1;

/** Waits for a channel to connect. Returns false when it fails or times out. */
async function isConnected(client: Client, until: number): Promise<boolean> {
  const channel = client.getChannel();
  for (;;) {
    const state = channel.getConnectivityState(true);
    if (state === connectivityState.READY) return true;
    if (state === connectivityState.TRANSIENT_FAILURE || state === connectivityState.SHUTDOWN) return false;
    const changed = await new Promise<boolean>((resolve) => {
      channel.watchConnectivityState(state, until, (error) => resolve(error === undefined || error === null));
    });
    if (!changed) return false;
  }
}

/** Waits before the next attempt. Throws if the deadline leaves no time for it. */
async function retryDelay(
  what: string,
  deadline: number,
  signal: AbortSignal | undefined,
  cause: StatusError | undefined,
  why = cause?.message ?? "",
): Promise<void> {
  if (Date.now() + RETRY_MS >= deadline) {
    throw new StatusError("ServiceUnavailable", `${what}: ${why}`, { grpcCode: status.UNAVAILABLE, cause });
  }
  await sleep(RETRY_MS, signal).catch(() => {
    throw cancelled(what);
  });
}

function cancelled(what: string): StatusError {
  return new StatusError("Cancelled", `${what}: cancelled`, { grpcCode: status.CANCELLED });
}

function unknown(what: string, cause: StatusError): StatusError {
  const message = `${what}: request sent, but no response received, so it may have taken effect: ${cause.message}`;
  return new StatusError("Unknown", message, { grpcCode: cause.grpcCode, cause });
}
