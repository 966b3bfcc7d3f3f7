import { promisify } from "node:util";
import { type ClientDuplexStream, Metadata, connectivityState, credentials } from "@grpc/grpc-js";
import {
  type Clock,
  Keepalive,
  TriremeError,
  afterIterations,
  repeat,
  systemClock,
  untilNextPeriod,
} from "@trireme/base";
import {
  MaintenanceClient,
  type ResponseHeader,
  WatchClient,
  type WatchRequest,
  type WatchResponse,
} from "@trireme/proto/etcdserverpb/rpc";
import {
  type OpenRequest,
  type OpenResponse,
  type SessionRequest,
  type SessionResponse,
  SessionServiceClient,
} from "@trireme/proto/trireme/store/v1/session";
import { fromServiceError, fromSessionError, parseAlarm } from "./errors.ts";
import type { StoreClientOptions, StoreStatus } from "./types.ts";
import { toRange } from "./wire.ts";

const STATUS_TIMEOUT_MS = 1000;

/** Interval at which a connection with watches or pending requests checks that the member is alive. */
const CHECK_MS = 1000;

/** Interval and timeout of gRPC's keepalive, which closes the connections that {@link Keepalive} does not. */
const TRANSPORT_KEEPALIVE_MS = 20_000;

/** A read that a member serves from its own state. */
const PING: Request = { $case: "range", value: toRange({ key: "ping", serializable: true, countOnly: true }) };

/** Maximum pending requests per connection. The store would reject more as well. */
const MAX_PENDING = 20_000;

type Request = NonNullable<SessionRequest["request"]>;
type Response = NonNullable<SessionResponse["response"]>;

interface Pending {
  readonly resolve: (response: Response) => void;
  readonly reject: (error: TriremeError) => void;
  readonly write: boolean;
}

interface ConnectionOptions extends Pick<StoreClientOptions, "tls"> {
  /** The clock of request deadlines. */
  readonly clock: Clock;
  /** Whether there is another member. If not, a new connection would only add load to a slow one. */
  readonly canFailOver: () => boolean;
}

/** A connection to one member: a session for requests, and watch streams. It cannot be reused after an error. */
export class Connection {
  readonly endpoint: string;
  private readonly client: SessionServiceClient;
  private readonly watchClient: WatchClient;
  private readonly maintenance: MaintenanceClient;
  private readonly pending = new Map<bigint, Pending>();
  private stream: ClientDuplexStream<OpenRequest, OpenResponse> | undefined;
  private readonly waiting: SessionRequest[] = [];
  private flushing = false;
  private nextId = 0n;
  private error: TriremeError | undefined;
  private retired = false;
  private readonly watchStreams = new Set<{ cancel(): void }>();
  private readonly clock: Clock;
  private readonly keepalive: Keepalive;
  /** Whether a watch has received a response since the last check. */
  private hasWatchData = false;
  private readonly checks = new AbortController();

  private constructor(endpoint: string, options: ConnectionOptions) {
    this.endpoint = endpoint;
    this.clock = options.clock;
    this.keepalive = new Keepalive({
      clock: systemClock,
      // An error response also counts, because it is recorded as received.
      ping: async () =>
        !options.canFailOver() ||
        this.send(PING, false, this.clock.monotonic() + TRANSPORT_KEEPALIVE_MS).then(
          () => true,
          () => false,
        ),
      onTimeout: () => this.close(),
    });
    const { ca, cert, key } = options.tls;
    const tls = credentials.createSsl(ca, key, cert);
    this.client = new SessionServiceClient(endpoint, tls, {
      // Endpoints are IP addresses, which TLS does not allow as server names. All member certificates include
      // localhost.
      "grpc.ssl_target_name_override": "localhost",
      "grpc.keepalive_time_ms": TRANSPORT_KEEPALIVE_MS,
      "grpc.keepalive_timeout_ms": TRANSPORT_KEEPALIVE_MS,
      "grpc.keepalive_permit_without_calls": 1,
      // Bypass the global subchannel pool, which could return the connection that just failed.
      "grpc.use_local_subchannel_pool": 1,
      "grpc.max_receive_message_length": -1,
      "grpc.max_send_message_length": -1,
      // With the default of 64 KiB, a batch of events would take several round trips.
      "grpc-node.flow_control_window": 1024 * 1024,
      "grpc.enable_channelz": 0,
      "grpc.enable_retries": 0,
      "grpc.enable_http_proxy": 0,
    });
    const shared = { channelOverride: this.client.getChannel() };
    this.watchClient = new WatchClient(endpoint, tls, shared);
    this.maintenance = new MaintenanceClient(endpoint, tls, shared);
  }

  /** Connects to a member. Throws ServiceUnavailable on failure. */
  static async open(endpoint: string, options: ConnectionOptions, timeoutMs: number): Promise<Connection> {
    const connection = new Connection(endpoint, options);
    const timeout = Promise.withResolvers<never>();
    const cancel = afterIterations(systemClock, timeoutMs, () => timeout.reject(new Error("timed out")));
    try {
      await Promise.race([connection.ready(Date.now() + TRANSPORT_KEEPALIVE_MS), timeout.promise]);
    } catch (cause) {
      connection.close();
      throw new TriremeError("ServiceUnavailable", `failed to connect to the store at ${endpoint}`, {
        cause,
        reason: "ServerUnreachable",
      });
    } finally {
      cancel();
    }
    connection.openSession();
    return connection;
  }

  get isLost(): boolean {
    return this.error !== undefined;
  }

  get isRetired(): boolean {
    return this.retired;
  }

  get broken(): boolean {
    return this.error !== undefined || this.retired;
  }

  /** Sends a request. A write that gets no response fails with `Unknown`. */
  send(request: Request, write: boolean, deadline: number, quotaPercent = 0): Promise<Response> {
    if (this.error !== undefined) return Promise.reject(notSent(this.endpoint));
    if (this.pending.size >= MAX_PENDING) {
      return Promise.reject(new TriremeError("TooManyRequests", "too many pending requests to the store"));
    }
    const id = ++this.nextId;
    this.waiting.push({ id, request, quotaPercent });
    this.flushSoon();
    return new Promise((resolve, reject) => {
      const cancel = this.clock.after(Math.max(0, deadline - this.clock.monotonic()), () => {
        this.pending.delete(id);
        reject(noResponse(this.endpoint, write));
        this.closeIfDone();
      });
      const settle =
        <T>(next: (value: T) => void) =>
        (value: T): void => {
          cancel();
          next(value);
        };
      this.pending.set(id, { resolve: settle(resolve), reject: settle(reject), write });
    });
  }

  /** Opens a watch stream that ends when the member has no leader. */
  watch(): ClientDuplexStream<WatchRequest, WatchResponse> {
    const metadata = new Metadata();
    metadata.set("hasleader", "true");
    const stream = this.watchClient.watch(metadata);
    this.watchStreams.add(stream);
    stream.on("data", () => (this.hasWatchData = true));
    stream.once("close", () => this.watchStreams.delete(stream));
    return stream;
  }

  /**
   * Accepts no more requests and closes the connection when the pending ones are complete. Watches are cancelled
   * immediately.
   */
  retire(): void {
    if (this.retired) return;
    this.retired = true;
    for (const stream of this.watchStreams) stream.cancel();
    this.closeIfDone();
  }

  status(): Promise<StoreStatus> {
    return new Promise((resolve, reject) => {
      this.maintenance.status({}, new Metadata(), { deadline: Date.now() + STATUS_TIMEOUT_MS }, (error, response) => {
        if (error !== null) {
          reject(fromServiceError(error));
          return;
        }
        resolve({
          endpoint: this.endpoint,
          memberId: String(response.header?.memberId ?? 0n),
          leader: String(response.leader),
          revision: Number(response.header?.revision ?? 0n),
          raftTerm: Number(response.raftTerm),
          raftIndex: Number(response.raftIndex),
          raftAppliedIndex: Number(response.raftAppliedIndex),
          isLearner: response.isLearner,
          dbSize: Number(response.dbSize),
          dbSizeInUse: Number(response.dbSizeInUse),
          dbSizeQuota: Number(response.dbSizeQuota),
          alarms: response.errors.flatMap(parseAlarm),
          uptimeSeconds: response.dbSizeQuota === 0n ? undefined : response.uptimeSeconds,
          diskHangs: response.diskHangs,
          diskFull: response.diskFull,
          version: response.version,
        });
      });
    });
  }

  close(): void {
    this.fail(new TriremeError("ServiceUnavailable", "the connection was closed"));
  }

  /** Unlike `waitForReady`, fails at once if the member refuses the connection. */
  private async ready(deadline: number): Promise<void> {
    const channel = this.client.getChannel();
    for (;;) {
      const state = channel.getConnectivityState(true);
      if (state === connectivityState.READY) return;
      if (state === connectivityState.TRANSIENT_FAILURE) throw new Error("connection attempt failed");
      await promisify(channel.watchConnectivityState.bind(channel))(state, deadline);
    }
  }

  private openSession(): void {
    const stream = this.client.open();
    this.stream = stream;
    stream.on("data", (batch: OpenResponse) => {
      this.keepalive.received();
      for (const { id, response } of batch.responses) this.handleResponse(id, response);
    });
    stream.on("error", (error) => this.fail(fromServiceError(error)));
    stream.on("end", () => this.fail(new TriremeError("ServiceUnavailable", "the store closed the session")));
    stream.on("drain", () => this.flushSoon());
    const check = async (): Promise<void> => {
      if ((this.watchStreams.size > 0 && !this.hasWatchData) || this.pending.size > 0) this.keepalive.sent();
      this.hasWatchData = false;
    };
    repeat(systemClock, this.checks.signal, () => untilNextPeriod(systemClock, CHECK_MS), check);
  }

  private handleResponse(id: bigint, response: SessionResponse["response"]): void {
    const pending = this.pending.get(id);
    if (pending === undefined || response === undefined) return;
    this.pending.delete(id);
    if (response.$case === "error") pending.reject(fromSessionError(response.value));
    else pending.resolve(response);
    this.closeIfDone();
  }

  private closeIfDone(): void {
    if (this.retired && this.pending.size === 0) this.close();
  }

  /** Sends the requests of this event loop iteration in one message. */
  private flushSoon(): void {
    if (this.flushing) return;
    this.flushing = true;
    setImmediate(() => {
      this.flushing = false;
      if (this.error !== undefined || this.waiting.length === 0 || this.stream?.writableNeedDrain === true) return;
      this.stream?.write({ requests: this.waiting.splice(0) });
      this.keepalive.sent();
    });
  }

  private fail(error: TriremeError): void {
    if (this.error !== undefined) return;
    this.error = error;
    this.keepalive.stop();
    this.checks.abort();
    // Queued requests were never sent.
    for (const { id } of this.waiting) {
      this.pending.get(id)?.reject(notSent(this.endpoint));
      this.pending.delete(id);
    }
    for (const pending of this.pending.values()) {
      pending.reject(error.code === "Forbidden" ? error : noResponse(this.endpoint, pending.write));
    }
    this.pending.clear();
    this.stream?.cancel();
    this.client.close();
  }
}

/** Provides connections to watches. */
export interface Connections {
  /** Returns an open connection, waiting for one until `signal` aborts. */
  connect(signal: AbortSignal): Promise<Connection>;
  /** Stops using a connection. The next `connect` uses another member. */
  abandon(connection: Connection): void;
  /** Records the header of a response. Ends all watches if it shows that the store has lost their history. */
  observe(header: ResponseHeader | undefined): void;
  readRevision(): Promise<number>;
}

/** Returns the error for a request that was never sent, and so can safely be retried on another member. */
export function notSent(endpoint: string): TriremeError {
  return new TriremeError("ServiceUnavailable", `lost connection to the store at ${endpoint}`);
}

function noResponse(endpoint: string, write: boolean): TriremeError {
  return write
    ? new TriremeError("Unknown", `no response from the store at ${endpoint}: the write may have been applied`)
    : new TriremeError("Timeout", `no response from the store at ${endpoint}`);
}
