import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { statusOf } from "@trireme/api";
import { type Clock, TriremeError, errorFrom, tryParseJson } from "@trireme/base";
import { WATCHES_PATH, WATCH_PROTOCOL, type WatchMessage, type WatchRequest } from "@trireme/contracts";
import type { InFlightLimits, RequestPacer } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import { objectRefOf } from "../audit/request-audit.ts";
import type { Authenticator } from "../auth/authenticator.ts";
import type { Credential } from "../auth/tokens/claims.ts";
import type { TokenAuthority } from "../auth/tokens/token-authority.ts";
import { type Exchange, write } from "../http/exchange.ts";
import { type Format, PLAIN } from "../http/negotiation.ts";
import { noSuchPath, resolveRequest, targetOfRequest } from "../http/request-info.ts";
import type { ResourceHandler } from "../http/resource-handler.ts";
import type { WatchBatches } from "../http/watch-stream.ts";
import { acceptWebSocket, offeredProtocols, wantsWebSocket } from "../http/web-socket.ts";
import { type User, flowOf } from "../request/user.ts";
import type { LiveCatalog } from "../storage/catalog.ts";

/** Maximum watches per socket, including stopped ones that have not ended yet. */
const MAX_WATCHES = 500;

/** A request is little more than a path with selectors. */
const MAX_REQUEST_BYTES = 16 * 1024;

/** Browsers do not report WebSocket pings to the page, which needs a message to detect a dead connection. */
const PING_EVERY_MS = 5000;

export interface WatchSocketParts {
  readonly authenticator: Authenticator;
  readonly catalog: LiveCatalog;
  readonly resources: ResourceHandler;
  readonly tokens: TokenAuthority;
  readonly limits: InFlightLimits;
  readonly pacer: RequestPacer;
  readonly clock: Clock;
  readonly log: Logger;
}

type Start = Extract<WatchRequest, { readonly path: string }>;

/**
 * A WebSocket that carries many watches. Each is authenticated, authorized, counted and audited like a plain one.
 *
 * Invariant: a watch has at most one message waiting, which is encoded only when the client can receive it.
 */
export class WatchSocket {
  private readonly parts: WatchSocketParts;
  private readonly exchange: Exchange;
  private readonly credential: Credential;
  /** The authenticated user. Limits apply to it, not to an impersonated one. */
  private readonly user: User;
  private readonly client: Duplex;
  private readonly watches = new Map<number, AbortController>();
  private running = 0;
  private lastSent: Promise<void> = Promise.resolve();
  private cancelPing: (() => void) | undefined;
  private isClosed = false;

  /** Accepts the WebSocket. Throws BadRequest for any other request. */
  constructor(parts: WatchSocketParts, exchange: Exchange) {
    const request = exchange.request as IncomingMessage;
    const { upgrade, caller } = exchange;
    if (
      upgrade === undefined ||
      !wantsWebSocket(request) ||
      !offeredProtocols(request.headers).includes(WATCH_PROTOCOL)
    ) {
      throw new TriremeError("BadRequest", `${WATCHES_PATH} requires a WebSocket with the protocol ${WATCH_PROTOCOL}`);
    }
    this.parts = parts;
    this.exchange = exchange;
    this.credential = exchange.credential();
    this.user = caller.actor ?? caller.user;
    this.client = acceptWebSocket(upgrade, request, WATCH_PROTOCOL, MAX_REQUEST_BYTES);
  }

  /** Handles the client's requests until the socket is closed. */
  async run(): Promise<void> {
    this.exchange.signal.addEventListener("abort", () => this.client.destroy(), { once: true });
    this.schedulePing();
    try {
      for await (const message of this.client as AsyncIterable<Buffer | string>) {
        await this.parts.pacer.turn(flowOf(this.user));
        if (!this.isClosed) await this.handle(parseRequest(message.toString()));
      }
    } catch (err) {
      this.parts.log.debug("watch socket failed", { err });
    } finally {
      this.close();
    }
  }

  /** Ends all watches and the socket. The client resumes them on a new one. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.cancelPing?.();
    for (const watch of this.watches.values()) watch.abort();
    // `ws` destroys the connection after 30 s if the client does not complete the closing handshake.
    void this.lastSent.then(() => this.client.destroyed || this.client.end());
  }

  private async handle(request: WatchRequest | undefined): Promise<void> {
    if (request === undefined) {
      const expected = "a message must be JSON with a positive integer `id`, and `path` or `stop`";
      await this.sendMessage(failure(0, new TriremeError("BadRequest", expected)));
      return this.close();
    }
    const { id } = request;
    // A request with the ID of a running watch replaces it.
    this.watches.get(id)?.abort();
    this.watches.delete(id);
    if (!("path" in request)) return;
    if (this.running >= MAX_WATCHES) {
      const error = new TriremeError("TooManyRequests", `a socket carries at most ${MAX_WATCHES} watches; stop some`);
      return this.sendMessage(failure(id, error));
    }
    const watch = new AbortController();
    this.watches.set(id, watch);
    this.running += 1;
    void this.serve(request, watch.signal)
      .then((last) => this.sendMessage(last, watch.signal))
      .finally(() => {
        this.running -= 1;
        if (this.watches.get(id) === watch) this.watches.delete(id);
      });
  }

  /** Runs a watch and returns its last message. Never rejects. */
  private async serve(request: Start, signal: AbortSignal): Promise<WatchMessage> {
    const { authenticator, catalog, limits, log, resources, tokens } = this.parts;
    const audit = this.exchange.audit.nested(request.path, "watch");
    const caller = { ...this.exchange.caller, permissions: [] };
    const stopChecks = authenticator.onRevoked(
      caller,
      () => this.credential,
      () => this.close(),
    );
    let release: (() => void) | undefined;
    try {
      release = limits.admit(flowOf(this.user), "longRunning");
      if ((await tokens.problemOf(this.credential)) !== undefined)
        throw new TriremeError("Unauthorized", "Unauthorized");
      const { path, query } = targetOfRequest("GET", request.path);
      query.set("allowWatchBookmarks", "true");
      const info = await resolveRequest(path, catalog);
      if (info === undefined || info.subresource !== undefined) throw noSuchPath();
      audit.received("watch", objectRefOf(info));
      const exchange = { ...this.exchange, caller, method: "GET", path, query, audit, signal };
      await resources.receive(exchange, info, "watch");
      await resources.watch(exchange, info, formatOf(request), (batches) =>
        this.sendEvents(request.id, batches, signal),
      );
      audit.completed(200);
      return { id: request.id, type: "END" };
    } catch (thrown) {
      if (signal.aborted && thrown === signal.reason) audit.completed(200);
      else {
        audit.failed(thrown);
        if (errorFrom(thrown).code === "InternalError") log.error("watch failed", { err: thrown });
      }
      return failure(request.id, thrown);
    } finally {
      stopChecks();
      release?.();
    }
  }

  private async sendEvents(id: number, batches: WatchBatches, signal: AbortSignal): Promise<void> {
    for await (const batch of batches) {
      for (const encode of batch) {
        signal.throwIfAborted();
        await this.send(() => {
          const event = Buffer.concat(encode()).toString();
          // An error is the last message of its watch: no `END` follows.
          if (event.startsWith('{"type":"ERROR"')) this.watches.get(id)?.abort();
          // The event is a JSON object and a newline. Inserting the ID avoids encoding the object again.
          return `{"id":${id},${event.slice(1, -1)}`;
        }, signal);
      }
      await this.parts.pacer.turn(flowOf(this.user));
    }
  }

  private sendMessage(message: WatchMessage, signal?: AbortSignal): Promise<void> {
    return this.send(() => JSON.stringify(message), signal);
  }

  /** Sends a message after those that are waiting, unless its watch has stopped by then. Rejects if `encode` throws. */
  private send(encode: () => string, signal?: AbortSignal): Promise<void> {
    const sent = this.lastSent.then(async () => {
      if (signal?.aborted !== true && !this.isClosed) await write(this.client, encode()).catch(() => this.close());
    });
    this.lastSent = sent.catch(() => undefined);
    return sent;
  }

  private schedulePing(): void {
    const ping = async (): Promise<void> => {
      await this.sendMessage({ id: 0, type: "PING" });
      if (!this.isClosed) this.schedulePing();
    };
    this.cancelPing = this.parts.clock.after(PING_EVERY_MS, () => void ping());
  }
}

function failure(id: number, thrown: unknown): WatchMessage {
  return { id, type: "ERROR", object: statusOf(thrown) };
}

function formatOf({ table, dropManagedFields }: Start): Format {
  return { ...PLAIN, as: table === true ? "Table" : undefined, dropsManagedFields: dropManagedFields === true };
}

/** Returns undefined for a malformed message. */
function parseRequest(text: string): WatchRequest | undefined {
  const value = tryParseJson(text) as Partial<Start & { readonly stop: unknown }> | null | undefined;
  const { id = 0, path, stop } = value ?? {};
  if (!Number.isSafeInteger(id) || id <= 0) return undefined;
  if (stop === true) return { id, stop };
  return typeof path === "string" ? { ...value, id, path } : undefined;
}
