import { RunningClock, TriremeError, errorFrom, sleep, systemClock } from "@trireme/base";
import type { ResponseHeader } from "@trireme/proto/etcdserverpb/rpc";
import type { SessionRequest, SessionResponse } from "@trireme/proto/trireme/store/v1/session";
import { Connection, type Connections } from "./connection.ts";
import { Placement, type Preference } from "./placement.ts";
import type { StoreClient, StoreClientOptions } from "./types.ts";
import { ResumingWatch } from "./watch.ts";
import {
  fromDeleteRange,
  fromPut,
  fromRange,
  fromTxn,
  revisionOf,
  toDeleteRange,
  toPut,
  toRange,
  toTxn,
} from "./wire.ts";

/** Per-call timeout in running time, slightly above the store's own 7 s request timeout. */
const CALL_TIMEOUT_MS = 8000;

/** How long a member waits before it returns a "no leader" error (three election timeouts). */
const NO_LEADER_MS = 3500;

/**
 * Connect timeouts, in case packets are silently dropped. The longer one applies once all members have failed, since an
 * overloaded machine may never complete a handshake within the shorter one.
 */
const CONNECT_TIMEOUT_MS = 1000;
const SLOW_CONNECT_TIMEOUT_MS = 4000;

/** Delay between connection attempts once all members have failed. */
const REDIAL_MS = 250;

/** Delay before a failed request is retried. */
const RETRY_MS = 50;

type Request = NonNullable<SessionRequest["request"]>;
type Response = NonNullable<SessionResponse["response"]>;

/** Creates a client that connects to the first available endpoint and fails over to the others. */
export function createStoreClient(
  options: StoreClientOptions,
): StoreClient & { setServers(endpoints: readonly string[]): void } {
  return new Client(options);
}

class Client implements StoreClient, Connections {
  private readonly options: StoreClientOptions;
  private readonly closing = new AbortController();
  private readonly watches = new Set<ResumingWatch>();
  private readonly clock = new RunningClock(systemClock);
  private readonly placement = new Placement(this.clock.monotonic());
  private isMoving = false;
  private current: Connection | undefined;
  private connecting: Promise<Connection> | undefined;
  private next = 0;
  /** Connection attempts since the last successful one. */
  private dials = 0;
  private endpoints: readonly string[];
  /** The header with the highest revision of the store's current history. */
  private newest: ResponseHeader | undefined;

  constructor(options: StoreClientOptions) {
    this.options = options;
    this.endpoints = options.endpoints;
    this.clock.start();
  }

  async range(request: Parameters<StoreClient["range"]>[0]): ReturnType<StoreClient["range"]> {
    return fromRange(expect(await this.call({ $case: "range", value: toRange(request) }, false), "range"));
  }

  async put(request: Parameters<StoreClient["put"]>[0]): ReturnType<StoreClient["put"]> {
    return fromPut(expect(await this.call({ $case: "put", value: toPut(request) }, true), "put"));
  }

  async deleteRange(request: Parameters<StoreClient["deleteRange"]>[0]): ReturnType<StoreClient["deleteRange"]> {
    const response = await this.call({ $case: "deleteRange", value: toDeleteRange(request) }, true);
    return fromDeleteRange(expect(response, "deleteRange"));
  }

  async txn(request: Parameters<StoreClient["txn"]>[0]): ReturnType<StoreClient["txn"]> {
    const write = [...request.success, ...(request.failure ?? [])].some((op) => !("range" in op));
    return fromTxn(
      expect(await this.call({ $case: "txn", value: toTxn(request) }, write, request.quotaPercent), "txn"),
    );
  }

  async readRevision(): Promise<number> {
    const response = await this.call({ $case: "readRevision", value: {} }, false);
    return revisionOf(expect(response, "readRevision"));
  }

  async compact(revision: number): Promise<void> {
    // Not retried: repeating a compaction is an error.
    await this.call({ $case: "compact", value: { revision: BigInt(revision), physical: false } }, true);
  }

  watch(...[request, handlers]: Parameters<StoreClient["watch"]>): ReturnType<StoreClient["watch"]> {
    const watch = new ResumingWatch(this, request, handlers, () => this.watches.delete(watch));
    this.watches.add(watch);
    return watch;
  }

  /** Replaces the endpoints. A connection to a removed endpoint is closed when its requests are complete. */
  setServers(endpoints: readonly string[]): void {
    if (endpoints.length === 0) return;
    this.endpoints = [...endpoints];
    if (this.current !== undefined && !endpoints.includes(this.current.endpoint)) this.abandon(this.current);
  }

  async status(): ReturnType<StoreClient["status"]> {
    const connection = await this.connectBefore(this.clock.monotonic() + CALL_TIMEOUT_MS);
    return connection.status();
  }

  async close(): Promise<void> {
    this.closing.abort(new TriremeError("Cancelled", "the store client is closed"));
    this.clock.stop();
    for (const watch of this.watches) watch.close();
    this.current?.close();
    await this.connecting?.then(
      (connection) => connection.close(),
      () => undefined,
    );
  }

  /** Returns a usable connection, opening one if needed. Concurrent calls share one attempt. */
  async connect(signal: AbortSignal): Promise<Connection> {
    for (;;) {
      const usable = this.usable();
      if (usable !== undefined) return usable;
      this.connecting ??= this.dial().finally(() => {
        this.connecting = undefined;
      });
      try {
        return await this.connecting;
      } catch (error) {
        if (signal.aborted || this.closing.signal.aborted) throw error;
        await sleep(RETRY_MS, signal).catch(() => {
          throw error;
        });
      }
    }
  }

  abandon(connection: Connection): void {
    connection.retire();
    if (this.current === connection) this.current = undefined;
  }

  /** `floor` is a revision that existed before a linearizable request was sent, so its response cannot be older. */
  observe(header: ResponseHeader | undefined, floor = 0n): void {
    if (header === undefined) return;
    const { newest = header } = this;
    const isLost = header.clusterId !== newest.clusterId || header.revision < floor;
    this.newest = isLost || header.revision > newest.revision ? header : newest;
    if (!isLost) return;
    const message = `the store has lost its history up to revision ${newest.revision}, and is at ${header.revision}`;
    for (const watch of [...this.watches]) watch.end({ code: "Expired", message });
  }

  private usable(): Connection | undefined {
    if (this.closing.signal.aborted) throw errorFrom(this.closing.signal.reason);
    return this.current?.broken === false ? this.current : undefined;
  }

  private connectBefore(deadline: number): Promise<Connection> {
    const timeout = new AbortController();
    const cancel = this.clock.after(Math.max(0, deadline - this.clock.monotonic()), () => timeout.abort());
    return this.connect(AbortSignal.any([this.closing.signal, timeout.signal])).finally(cancel);
  }

  private async dial(): Promise<Connection> {
    const { endpoints } = this;
    const endpoint = endpoints[this.next % endpoints.length];
    if (endpoint === undefined) throw new TriremeError("BadRequest", "the store client has no endpoints");
    this.next += 1;
    const allFailed = this.dials++ >= endpoints.length;
    if (allFailed) await sleep(REDIAL_MS);
    this.current = await this.open(endpoint, allFailed ? SLOW_CONNECT_TIMEOUT_MS : CONNECT_TIMEOUT_MS);
    this.dials = 0;
    return this.current;
  }

  private open(endpoint: string, timeoutMs: number): Promise<Connection> {
    const canFailOver = (): boolean => this.endpoints.length > 1;
    return Connection.open(endpoint, { tls: this.options.tls, clock: this.clock, canFailOver }, timeoutMs);
  }

  /** Moves from a working connection to the preferred member. Requests continue on `from` until that one responds. */
  private async move(from: Connection, preference: Preference): Promise<void> {
    const wanted = preference === "first" ? this.endpoints.slice(0, 1) : this.endpoints;
    const candidates = wanted.filter((endpoint) => endpoint !== from.endpoint);
    if (candidates.length === 0 || (preference === "leader" && (await this.qualifies(from, preference)))) return;
    for (const endpoint of candidates) {
      // An unreachable member is tried again at the next check.
      const to = await this.open(endpoint, CONNECT_TIMEOUT_MS).catch(() => undefined);
      if (to === undefined) continue;
      const isWanted = (await this.qualifies(to, preference)) && this.endpoints.includes(endpoint);
      if (isWanted && !from.broken) {
        this.current = to;
        // After a failure, dial the first endpoint unless it is the one that failed.
        this.next = endpoint === this.endpoints[0] ? 1 : 0;
        return from.retire();
      }
      to.close();
      if (from.broken) return;
    }
  }

  /** Whether a member has the preferred role and serves a linearizable read, which shows that it has caught up. */
  private qualifies(connection: Connection, preference: Preference): Promise<boolean> {
    const deadline = this.clock.monotonic() + CONNECT_TIMEOUT_MS;
    return Promise.all([
      connection.status(),
      connection.send({ $case: "readRevision", value: {} }, false, deadline),
    ]).then(
      ([{ memberId, leader }]) => preference === "first" || memberId === leader,
      () => false,
    );
  }

  private completed(connection: Connection, isWrite: boolean): void {
    if (this.isMoving || connection.broken) return;
    const preference = this.placement.record(isWrite, this.clock.monotonic());
    if (preference === undefined) return;
    this.isMoving = true;
    void this.move(connection, preference).finally(() => (this.isMoving = false));
  }

  private async call(request: Request, write: boolean, quotaPercent?: number): Promise<Response> {
    const deadline = this.clock.monotonic() + CALL_TIMEOUT_MS;
    let lastError: TriremeError | undefined;
    for (;;) {
      const connection = this.usable() ?? (await this.connectBefore(deadline));
      // Retry only if enough time remains for the member to return a definite "no leader" error.
      if (lastError !== undefined && this.clock.monotonic() + NO_LEADER_MS >= deadline) throw lastError;
      // A request sent now would time out at once, which makes a write Unknown and discards the connection of a read.
      if (this.clock.monotonic() >= deadline)
        throw new TriremeError("ServiceUnavailable", "timed out connecting to the store");
      try {
        const floor = request.$case === "range" && request.value.serializable ? 0n : this.newest?.revision;
        const response = await connection.send(request, write, deadline, quotaPercent);
        this.observe(headerOf(response), floor);
        this.completed(connection, write);
        return response;
      } catch (thrown) {
        const error = errorFrom(thrown);
        // ServiceUnavailable: the request was not sent or there is no leader, so it had no effect and can be retried on
        // another member. Reads can always be retried.
        const unavailable = error.code === "ServiceUnavailable" || error.code === "Timeout";
        const { isLost } = connection;
        if (unavailable) this.abandon(connection);
        const retryable = error.code === "ServiceUnavailable" || (error.code === "Timeout" && !write);
        if (!retryable || this.closing.signal.aborted) throw error;
        if (this.clock.monotonic() + RETRY_MS >= deadline) throw error;
        // A read whose connection was lost is retried until the deadline.
        lastError = isLost && !write ? undefined : error;
        await sleep(RETRY_MS);
      }
    }
  }
}

function headerOf(response: Response): ResponseHeader | undefined {
  if (response.$case === "error") return undefined;
  return response.$case === "readRevision" ? response.value : response.value.header;
}

type ResponseOf<C extends Response["$case"]> = Extract<Response, { readonly $case: C }>;

function expect<C extends Response["$case"]>(response: Response, type: C): ResponseOf<C>["value"] {
  if (response.$case !== type) {
    throw new TriremeError("InternalError", `the store sent a ${response.$case} response to a ${type} request`);
  }
  return (response as ResponseOf<C>).value as ResponseOf<C>["value"];
}
