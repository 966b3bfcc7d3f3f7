import { once } from "node:events";
import { type AddressInfo, type Server, type Socket, connect, createServer } from "node:net";
import { sleep } from "@trireme/base";
import { probePort } from "@trireme/system";

/** A backend that a connection may be forwarded to. */
export interface Target {
  /** Identifies the backend in {@link Forwarder.resetConnections}. */
  readonly key: string;
  readonly host: string;
  readonly port: number;
}

export interface ForwarderOptions {
  /** Returns the targets for a new connection, in the order in which they are tried. */
  readonly targets: () => readonly Target[] | Promise<readonly Target[]>;
  /** Connect timeout, after which the next target is tried. */
  readonly connectTimeoutMs: number;
  /** If the last target times out within this time after a client has connected, all targets are tried again. */
  readonly retryMs?: number;
  /** Called when a target refuses a connection or the connect times out. */
  readonly onConnectFailure?: (target: Target) => void;
}

/** Maximum number of concurrent connections. Each holds two sockets and their buffers. */
const MAX_CONNECTIONS = 8_192;

/** Connect timeout for the last target. Longer, since there is no fallback and the machine may just be busy. */
const LAST_CONNECT_TIMEOUT_MS = 10_000;

/** A backend that has connections and sends no data for this long is probed. */
const QUIET_MS = 2000;
/** A backend's connections are reset if its kernel ignores a probe for this long. */
const SILENCE_MS = 4000;
/** No host of a local cluster listens on this port, so a probe does not disturb a program. */
const PROBE_PORT = 9;

/**
 * A TCP forwarder on one local port. Nothing is read from the client until a target accepts, so that the next target
 * can be tried without losing data. Half-closed connections are supported. Connections to a dead machine are reset.
 */
export class Forwarder {
  private readonly server: Server;
  private readonly options: ForwarderOptions;
  private readonly pairs = new Map<Socket, { readonly key: string; readonly upstream: Socket }>();
  /** The backends that have connections, by key. */
  private readonly backends = new Map<string, { dataAt: number }>();
  private clients = 0;

  constructor(options: ForwarderOptions) {
    this.options = options;
    this.server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true }, (client) => {
      this.clients += 1;
      client.on("close", () => (this.clients -= 1));
      client.on("error", () => client.destroy());
      void this.tryAll(client, performance.now() + (options.retryMs ?? 0));
    });
    this.server.maxConnections = MAX_CONNECTIONS;
  }

  /** Number of open client connections. */
  get connections(): number {
    return this.clients;
  }

  /** Whether a backend has sent data within the last `ms` milliseconds. */
  hasSent(key: string, ms: number): boolean {
    return performance.now() - (this.backends.get(key)?.dataAt ?? -Infinity) < ms;
  }

  /** Listens on `port`, or on any free port if it is 0, and returns the port. Rejects if the port is taken. */
  async listen(port: number, host: string): Promise<number> {
    await once(this.server.listen({ port, host }), "listening");
    return (this.server.address() as AddressInfo).port;
  }

  /** Resets every connection to one backend, so that its clients reconnect to another. */
  resetConnections(key: string): void {
    for (const [client, pair] of this.pairs) {
      if (pair.key !== key) continue;
      // Send RST rather than FIN, so that the client does not mistake a partial response for a complete one.
      client.resetAndDestroy();
      pair.upstream.destroy();
    }
  }

  /** Stops listening and closes every connection. */
  close(): void {
    this.server.close();
    for (const [client, pair] of this.pairs) drop(client, pair.upstream);
  }

  private async tryAll(client: Socket, retryUntil: number): Promise<void> {
    this.tryNext(client, [...(await this.options.targets())], retryUntil);
  }

  private tryNext(client: Socket, rest: Target[], retryUntil: number): void {
    const target = rest.shift();
    if (target === undefined || client.destroyed) {
      client.resetAndDestroy();
      return;
    }
    const upstream = connect({ host: target.host, port: target.port, allowHalfOpen: true, noDelay: true });
    const timeoutMs = rest.length > 0 ? this.options.connectTimeoutMs : LAST_CONNECT_TIMEOUT_MS;
    // If this process was stalled, the connection may be established already. It is reported before an immediate runs.
    const timedOut = new Error("connect timeout");
    const expire = (): unknown => upstream.connecting && upstream.destroy(timedOut);
    const timeout = setTimeout(() => setImmediate(expire), timeoutMs);
    const failed = (error: Error): void => {
      clearTimeout(timeout);
      this.options.onConnectFailure?.(target);
      const retries = rest.length === 0 && error === timedOut && performance.now() < retryUntil;
      if (retries) void this.tryAll(client, retryUntil);
      else this.tryNext(client, rest, retryUntil);
    };
    const abort = (): unknown => upstream.destroy();
    client.on("error", abort);
    upstream.once("close", () => client.off("error", abort));
    upstream.once("error", failed);
    upstream.once("connect", () => {
      clearTimeout(timeout);
      upstream.removeListener("error", failed);
      this.join(client, upstream, target);
    });
  }

  /** Probes a backend while it has connections. A dead machine sends no reset, so its clients would wait for ever. */
  private async watch({ host, key }: Target): Promise<void> {
    do {
      await sleep(QUIET_MS);
      if (this.hasSent(key, QUIET_MS)) continue;
      const state = await probePort(host, PROBE_PORT, SILENCE_MS);
      if (state === "silent" && !this.hasSent(key, SILENCE_MS)) this.resetConnections(key);
    } while ([...this.pairs.values()].some((pair) => pair.key === key));
    this.backends.delete(key);
  }

  private join(client: Socket, upstream: Socket, target: Target): void {
    if (client.destroyed) {
      upstream.destroy();
      return;
    }
    const { key } = target;
    // A machine that has rebooted between two probes responds to a keepalive with a reset.
    upstream.setKeepAlive(true, SILENCE_MS);
    const backend = this.backends.get(key) ?? { dataAt: -Infinity };
    if (!this.backends.has(key)) void this.watch(target);
    this.backends.set(key, backend);
    this.pairs.set(client, { key, upstream });
    const end = (): void => {
      this.pairs.delete(client);
      drop(client, upstream);
    };
    client.on("error", end);
    upstream.on("error", () => {
      // Pass a reset on, so that the client does not mistake a partial response for a complete one.
      client.resetAndDestroy();
      end();
    });
    client.on("close", end);
    upstream.on("close", () => {
      // Data that the target sent before it closed must still reach the client.
      if (client.writableEnded) client.once("finish", end);
      else end();
    });
    client.pipe(upstream);
    upstream.on("data", () => (backend.dataAt = performance.now())).pipe(client);
    client.resume();
  }
}

function drop(client: Socket, upstream: Socket): void {
  client.destroy();
  upstream.destroy();
}
