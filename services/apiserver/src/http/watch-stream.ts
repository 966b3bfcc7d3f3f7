import type { IncomingMessage } from "node:http";
import { type KubeObject, type Table, apiVersionOf, statusOf } from "@trireme/api";
import { Throttle, sleep } from "@trireme/base";
import { WatchPacer } from "@trireme/overload";
import { integerOf } from "../request/query.ts";
import type { EventType, StoredObject } from "../request/stored-object.ts";
import { isComponent } from "../request/user.ts";
import type { WatchItem, WatchSession } from "../registry/watch-session.ts";
import { type Exchange, flushHead, nextTurn, writeAll } from "./exchange.ts";
import { encode, frameEvent } from "./encoding.ts";
import { type Format, MEDIA_TYPES } from "./negotiation.ts";
import { type Versions, partialOf, renderStored, tableOf, trimmed } from "./rendering.ts";
import { acceptWebSocket, offeredProtocols, sendMessages, wantsWebSocket } from "./web-socket.ts";

/** Maximum watch duration. Clients request 5 to 10 minutes and then reconnect. */
const MAX_WATCH_SECONDS = 3600;

/** Annotation on the bookmark after the last initial event (`sendInitialEvents`). */
const INITIAL_END = { "k8s.io/initial-events-end": "true" };

/** Process-wide, because all watches share one event loop. */
const pacer = new WatchPacer();

/** A pause ends early if the resource has not changed for this long, since its batch has stopped growing. */
const QUIET_MS = 50;

/** Informers queue their work anyway, so under sustained writes they receive ten batches per second. */
const createComponentThrottle = (): Throttle => new Throttle(100, 32);

/** The events of a watch in batches. An event is encoded when its function is called. */
export type WatchBatches = AsyncIterable<readonly (() => readonly Buffer[])[]>;

/** Sends the events of a watch to its client. */
export type WatchSender = (batches: WatchBatches) => Promise<void>;

/** Runs a watch until the client disconnects, the timeout expires or the session ends. */
export async function streamWatch(
  { caller, query, signal }: Exchange,
  of: Versions,
  session: WatchSession,
  format: Format,
  now: () => number,
  onEvents: (count: number) => void,
  send: WatchSender,
): Promise<void> {
  const requested = integerOf(query, "timeoutSeconds") ?? 0;
  const seconds = requested > 0 ? Math.min(requested, MAX_WATCH_SECONDS) : MAX_WATCH_SECONDS;
  const timer = setTimeout(() => session.close(), seconds * 1000);
  const onGone = (): void => session.close();
  signal.addEventListener("abort", onGone, { once: true });
  try {
    // The client may have disconnected while the session was opened.
    signal.throwIfAborted();
    const throttle = isComponent(caller.user) ? createComponentThrottle() : undefined;
    await send(batchesOf(session, encoderFor(of, format, query, now), onEvents, throttle));
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", onGone);
    session.close();
  }
}

async function* batchesOf(
  session: WatchSession,
  encoder: Encoder,
  onEvents: (count: number) => void,
  throttle: Throttle | undefined,
): WatchBatches {
  for (let items = await session.next(); items !== undefined; items = await session.next()) {
    onEvents(items.length);
    yield items.map((item) => () => encoder(item));
    if (session.isBehind) continue;
    const now = performance.now();
    await pause(session, now + Math.max(pacer.wrote(items.length, now), throttle?.reserve(now) ?? 0));
  }
}

async function pause(session: WatchSession, until: number): Promise<void> {
  for (let seen = -1; seen !== session.lastChange && until - performance.now() >= 1;) {
    seen = session.lastChange;
    await sleep(Math.min(QUIET_MS, until - performance.now()));
  }
}

/** Sends a watch as the response to its request, or on a WebSocket of its own. */
export async function sendWatch(exchange: Exchange, { encoding }: Format, batches: WatchBatches): Promise<void> {
  const { response, upgrade } = exchange;
  const request = exchange.request as IncomingMessage;
  if (upgrade !== undefined && wantsWebSocket(request)) {
    const messages = messagesOf(batches, () => nextTurn(response));
    // Watches ignore the subprotocol.
    const client = acceptWebSocket(upgrade, request, offeredProtocols(request.headers)[0]);
    return sendMessages(client, messages, (event) => (encoding === "json" ? event.toString() : event));
  }
  response.statusCode = 200;
  const type = MEDIA_TYPES[encoding];
  response.setHeader("content-type", encoding === "json" ? type : `${type};stream=watch`);
  response.setHeader("cache-control", "no-cache, private");
  // Clients wait for the headers before the first event.
  flushHead(response);
  for await (const batch of batches) await writeAll(response, encodeAll(batch));
  response.end();
}

/** Returns one message per event. */
async function* messagesOf(batches: WatchBatches, pause: () => Promise<void>): AsyncGenerator<Buffer> {
  for await (const batch of batches) {
    for (const event of batch) yield Buffer.concat(event());
    await pause();
  }
}

type Encoder = (item: WatchItem) => readonly Buffer[];

/** Encodes items lazily, as the client reads them. */
function* encodeAll(batch: readonly (() => readonly Buffer[])[]): Generator<Buffer> {
  for (const event of batch) yield* event();
}

function encoderFor(of: Versions, format: Format, query: URLSearchParams, now: () => number): Encoder {
  const render = rendererFor(of, format, query, now);
  const { encoding } = format;
  const event = (type: WatchItem["type"], object: object) => frameEvent(type, [encode(object, encoding)], encoding);
  const objectEvent = (type: EventType, state: StoredObject): readonly Buffer[] =>
    render.table === undefined
      ? frameEvent(type, renderStored(of, state, format), encoding)
      : event(type, render.table(trimmed(state.readOnce(), format)));
  return (item) => {
    switch (item.type) {
      case "BOOKMARK":
        return event("BOOKMARK", render.bookmark(item.revision, item.endsInitial));
      case "ERROR":
        return event("ERROR", statusOf(item.error));
      case "ADDED":
      case "MODIFIED":
      case "DELETED":
        return objectEvent(item.type, item.state);
    }
  };
}

/** Converts bookmarks to the requested form, and objects if that is a Table. */
interface Renderer {
  table?(object: KubeObject): object;
  bookmark(revision: number, endsInitial: boolean): object;
}

function rendererFor(of: Versions, format: Format, query: URLSearchParams, now: () => number): Renderer {
  const { served = of.resource } = of;
  const bookmarkOf = (revision: number, endsInitial: boolean): KubeObject => ({
    kind: served.kind,
    apiVersion: apiVersionOf(served),
    metadata: {
      resourceVersion: String(revision),
      creationTimestamp: null,
      ...(endsInitial ? { annotations: INITIAL_END } : {}),
    } as unknown as KubeObject["metadata"],
  });
  if (format.as === undefined) return { bookmark: bookmarkOf };
  if (format.as !== "Table") return { bookmark: (revision, ends) => partialOf(bookmarkOf(revision, ends), format) };
  let isFirst = true;
  const table = (objects: KubeObject[], revision: string): Table => {
    const out = tableOf(of, objects, query, now());
    // Only the first event includes column definitions, as kubectl expects.
    const columnDefinitions = isFirst ? out.columnDefinitions : [];
    isFirst = false;
    return { ...out, apiVersion: format.apiVersion, columnDefinitions, metadata: { resourceVersion: revision } };
  };
  return {
    table: (object) => table([object], object.metadata.resourceVersion ?? ""),
    bookmark(revision, ends) {
      const out = table([], String(revision));
      if (!ends) return out;
      // Clients look for the initial-events-end annotation on the row's object.
      const object = partialOf(bookmarkOf(revision, ends), format);
      return { ...out, rows: [{ cells: out.columnDefinitions.map(() => ""), object }] };
    },
  };
}
