import {
  PingTimeout,
  TriremeError,
  afterIterations,
  backoffDelay,
  errorFrom,
  sleepOn,
  systemClock,
  untilNextPeriod,
} from "@trireme/base";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import { Events, type NatsConnection, type Subscription as NatsSubscription, connect } from "nats";
import {
  type Bus,
  type BusHandler,
  type PermissionViolation,
  type BusStatus,
  MAX_PAYLOAD_BYTES,
  type SubscribeOptions,
  type Subscription,
} from "./bus.ts";
import type { NatsCredentials } from "./jwt.ts";
import { type BusMetrics, type DropReason, busMetrics } from "./metrics.ts";
import { publicKeyOfSeed, signWithSeed } from "./nkeys.ts";

/** DNS name in every nats-server certificate. Clients dial addresses and verify this name. */
export const NATS_TLS_NAME = "nats.trireme";

/** Client certificate, key and trusted CA, as PEM. */
export interface BusTls {
  readonly ca: string | Buffer;
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
}

export interface NatsBusOptions {
  /** `host:port` of all servers, the local one first. After a failure the next one is tried. */
  readonly servers: readonly string[];
  /** Read before each connection attempt, so that renewed certificates and credentials need no restart. */
  readonly tls: () => BusTls;
  readonly credentials: () => NatsCredentials;
  /** Client name, as shown in the server's log. */
  readonly name: string;
  readonly log?: Logger;
  readonly registry?: Registry;
}

/** Backoff after each round in which all servers have failed. */
const RETRY_BACKOFF = { baseMs: 250, maxMs: 2000 };

/** Total timeout for TCP, TLS and CONNECT, which can take hundreds of milliseconds on a loaded machine. */
const CONNECT_TIMEOUT_MS = 2000;
/** Timeout passed to the library. Its attempts cannot be cancelled, so they continue in the background until then. */
const MAX_CONNECT_MS = 10_000;

/** A server is pinged after this much silence. Most clients receive a bookmark each second, so they never ping. */
const SILENCE_MS = 1100;
/** A server that does not answer a ping in this time is considered dead. Slow responses raise the timeout. */
const PING_MS = 1000;

/** Maximum unflushed bytes before messages are dropped. Bounds the send buffer while a server is unresponsive. */
const MAX_UNCONFIRMED_BYTES = 8 * 1024 * 1024;

/** Consecutive connection failures are logged only once per this many attempts. */
const LOG_EVERY_ATTEMPTS = 100;

interface NatsBusSubscription {
  readonly subject: string;
  readonly handler: BusHandler;
  readonly options: SubscribeOptions;
  live: NatsSubscription | undefined;
}

/**
 * Connects to a NATS cluster. Returns immediately and retries without limit. Does not use the client library's
 * reconnect loop: it hides why a dial failed, stops after repeated authorization errors and buffers without bound.
 */
export function createNatsBus(options: NatsBusOptions): Bus & { setServers(servers: readonly string[]): void } {
  return new NatsBus(options);
}

class NatsBus implements Bus {
  private readonly options: NatsBusOptions;
  private readonly log: Logger;
  private readonly metrics: BusMetrics;
  private readonly subscriptions = new Set<NatsBusSubscription>();
  private readonly statusListeners = new Set<(status: BusStatus) => void>();
  private readonly refusalListeners = new Set<(refusal: PermissionViolation) => void>();
  private readonly pingTimeout = new PingTimeout(systemClock, PING_MS);
  private connection: NatsConnection | undefined;
  private servers: readonly string[];
  private connectedTo = "";
  private closed = false;
  private receivedAt = 0;
  private pauseMs = 0;
  private wakeUp: (() => void) | undefined;
  private readonly ended: Promise<void>;
  /** Bytes published since the last completed flush, and whether a flush is in progress. */
  private unconfirmed = 0;
  private confirming = false;

  constructor(options: NatsBusOptions) {
    if (options.servers.length === 0) throw new TriremeError("BadRequest", "the bus needs at least one server address");
    this.options = options;
    this.servers = options.servers;
    this.log = options.log ?? silentLogger;
    this.metrics = busMetrics(options.registry);
    this.metrics.connected.set(0);
    this.ended = this.run();
  }

  publish(subject: string, payload: Uint8Array): void {
    const connection = this.connection;
    if (connection === undefined) return this.drop("disconnected");
    if (payload.length > MAX_PAYLOAD_BYTES) return this.drop("too-large");
    if (this.unconfirmed + payload.length > MAX_UNCONFIRMED_BYTES) return this.drop("backpressure");
    connection.publish(subject, payload);
    this.metrics.published.inc();
    this.unconfirmed += payload.length + subject.length;
    if (!this.confirming && this.unconfirmed > MAX_UNCONFIRMED_BYTES / 8) this.confirm(connection);
  }

  subscribe(subject: string, handler: BusHandler, options: SubscribeOptions = {}): Subscription {
    const entry: NatsBusSubscription = { subject, handler, options, live: undefined };
    this.subscriptions.add(entry);
    if (this.connection !== undefined) this.attach(this.connection, entry);
    return {
      unsubscribe: () => {
        this.subscriptions.delete(entry);
        if (this.connection !== undefined) entry.live?.unsubscribe();
        entry.live = undefined;
      },
    };
  }

  /** Replaces the server list. Reconnects if the current server is not in the new list. */
  setServers(servers: readonly string[]): void {
    if (servers.length === 0 || this.closed) return;
    this.servers = [...servers];
    if (this.connection === undefined || servers.includes(this.connectedTo)) return;
    this.connection.close().catch((err: unknown) => this.log.debug("failed to close bus connection", { err }));
  }

  expectPause(ms: number): void {
    this.pauseMs = ms;
  }

  status(): BusStatus {
    return this.connection === undefined ? "disconnected" : "connected";
  }

  onStatus(listener: (status: BusStatus) => void): () => void {
    this.statusListeners.add(listener);
    return () => this.statusListeners.delete(listener);
  }

  onPermissionViolation(listener: (refusal: PermissionViolation) => void): () => void {
    this.refusalListeners.add(listener);
    return () => this.refusalListeners.delete(listener);
  }

  async flush(): Promise<void> {
    const connection = this.connection;
    if (connection === undefined) throw new TriremeError("ServiceUnavailable", "the bus is disconnected");
    try {
      await connection.flush();
    } catch (cause) {
      throw new TriremeError("ServiceUnavailable", "the bus disconnected", { cause });
    }
  }

  async close(): Promise<void> {
    if (!this.closed) {
      this.closed = true;
      this.subscriptions.clear();
      this.wakeUp?.();
      const connection = this.connection;
      if (connection !== undefined) {
        // An unresponsive server never completes the flush; close() destroys the socket.
        await Promise.race([connection.flush().catch(() => undefined), this.pause(PING_MS)]);
        await connection.close().catch((err: unknown) => this.log.debug("failed to close bus connection", { err }));
      }
      this.wakeUp?.();
    }
    await this.ended;
  }

  private drop(reason: DropReason): void {
    this.metrics.dropped.inc({ reason });
  }

  private confirm(connection: NatsConnection): void {
    this.confirming = true;
    const mark = this.unconfirmed;
    connection.flush().then(
      () => {
        if (this.connection !== connection) return;
        this.unconfirmed -= mark;
        this.confirming = false;
      },
      (err: unknown) => this.log.debug("failed to flush bus connection", { err }),
    );
  }

  private async run(): Promise<void> {
    let attempt = 0;
    let failures = 0;
    while (!this.closed) {
      const { servers } = this;
      const server = servers[attempt % servers.length]!;
      try {
        const connection = await inTime(this.dial(server));
        failures = 0;
        const reason = await this.serve(connection, server);
        if (!this.closed) this.log.warn("bus disconnected", { server, err: reason });
      } catch (thrown) {
        this.metrics.connects.inc({ result: "error" });
        // An unreachable server is an expected failure: log the reason without a stack trace.
        const err = errorFrom(thrown, "ServiceUnavailable");
        if (failures % LOG_EVERY_ATTEMPTS === 0) this.log.warn("failed to connect to bus", { server, err, failures });
        failures += 1;
      }
      attempt += 1;
      const allFailed = failures > 0 && failures % servers.length === 0;
      if (allFailed && !this.closed) {
        const backoff = backoffDelay(RETRY_BACKOFF, failures / servers.length - 1);
        // Add jitter, so that nodes do not all reconnect at once.
        await this.pause(backoff * (0.5 + Math.random()));
      }
    }
  }

  private async dial(server: string): Promise<NatsConnection> {
    const { jwt, seed } = this.options.credentials();
    const { ca, cert, key } = this.options.tls();
    const pem = { ca: String(ca), cert: String(cert), key: String(key) };
    // The library passes these options to node:tls; its type lacks `servername`.
    const tls = { ...pem, servername: NATS_TLS_NAME, minVersion: "TLSv1.3" };
    return connect({
      servers: [server],
      name: this.options.name,
      authenticator: (nonce) => ({
        jwt,
        nkey: publicKeyOfSeed(seed),
        sig: signWithSeed(seed, Buffer.from(nonce ?? "")).toString("base64url"),
      }),
      tls,
      timeout: MAX_CONNECT_MS,
      reconnect: false,
      ignoreClusterUpdates: true,
      resolve: false,
    });
  }

  /** Uses a connection until it closes, then returns the reason it closed. */
  private async serve(connection: NatsConnection, server: string): Promise<unknown> {
    if (this.closed) {
      await connection.close();
      return undefined;
    }
    this.connection = connection;
    this.connectedTo = server;
    this.unconfirmed = 0;
    this.confirming = false;
    for (const entry of this.subscriptions) this.attach(connection, entry);
    void this.watchPermissionErrors(connection).catch((err: unknown) =>
      this.log.debug("bus status stream ended", { err }),
    );
    this.metrics.connects.inc({ result: "ok" });
    this.log.info("bus connected", { server });
    this.setConnected(true);
    const reason = await Promise.race([connection.closed(), this.untilUnresponsive(connection)]);
    connection.close().catch((err: unknown) => this.log.debug("failed to close bus connection", { err }));
    this.connection = undefined;
    for (const entry of this.subscriptions) entry.live = undefined;
    this.setConnected(false);
    return reason ?? errorFrom("the server closed the connection", "ServiceUnavailable");
  }

  /** Resolves with an error once the connection is silent and a ping has failed. */
  private async untilUnresponsive(connection: NatsConnection): Promise<TriremeError | undefined> {
    this.receivedAt = performance.now();
    while (!connection.isClosed()) {
      const leftMs = this.receivedAt + SILENCE_MS + this.pauseMs - performance.now();
      // A pause may end early.
      if (leftMs > SILENCE_MS) await sleepOn(systemClock, untilNextPeriod(systemClock, PING_MS));
      else if (leftMs > 0) await sleepOn(systemClock, leftMs);
      else if (await this.pingTimeout.wait(ping(connection))) this.receivedAt = performance.now();
      else return new TriremeError("ServiceUnavailable", "the server did not answer a ping");
    }
    return undefined;
  }

  private attach(connection: NatsConnection, entry: NatsBusSubscription): void {
    entry.live = connection.subscribe(entry.subject, {
      callback: (error, message) => {
        if (error !== null) {
          this.log.warn("bus subscription denied", { subject: entry.subject, err: error });
          entry.options.onPermissionViolation?.({ operation: "subscribe", subject: entry.subject });
          return;
        }
        if (!this.subscriptions.has(entry)) return;
        this.receivedAt = performance.now();
        this.metrics.received.inc();
        entry.handler(message.data, message.subject);
      },
    });
  }

  private async watchPermissionErrors(connection: NatsConnection): Promise<void> {
    for await (const status of connection.status()) {
      const context = status.type === Events.Error ? status.permissionContext : undefined;
      if (context?.operation !== "publish") continue;
      this.drop("refused");
      for (const listener of this.refusalListeners) listener({ operation: "publish", subject: context.subject });
    }
  }

  private setConnected(connected: boolean): void {
    this.metrics.connected.set(connected ? 1 : 0);
    for (const listener of this.statusListeners) listener(connected ? "connected" : "disconnected");
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.wakeUp = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}

/** Rejects if the connection is not established in time, and then closes it as soon as it is. */
function inTime(dialing: Promise<NatsConnection>): Promise<NatsConnection> {
  return new Promise((resolve, reject) => {
    const cancel = afterIterations(systemClock, CONNECT_TIMEOUT_MS, () => {
      reject(new TriremeError("Timeout", `no connection within ${CONNECT_TIMEOUT_MS} ms`));
      dialing.then((late) => late.close()).catch(reject);
    });
    void dialing.then(resolve, reject).finally(cancel);
  });
}

function ping(connection: NatsConnection): Promise<boolean> {
  return connection.flush().then(
    () => true,
    () => false,
  );
}
