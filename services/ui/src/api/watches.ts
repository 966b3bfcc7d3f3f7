import { backoffDelay, parseJson } from "@trireme/base";
import { WATCHES_PATH, WATCH_PROTOCOL, type WatchMessage, type WatchRequest } from "@trireme/contracts";
import { openSocket } from "./session.ts";
import { Store } from "./store.ts";

/** The server sends a message at least every 5 s. */
const SILENCE_MS = 12_000;
const RECONNECT_BACKOFF = { baseMs: 100, maxMs: 3000 };

export interface Watcher {
  /** Returns the path with the latest resourceVersion. Called again for each new connection. */
  path(): string;
  readonly format: Pick<Extract<WatchRequest, { path: string }>, "table" | "dropManagedFields">;
  onMessage(message: WatchMessage): void;
}

export const connection = new Store<"connecting" | "live" | "lost">("connecting");

const watchers = new Map<number, Watcher>();
let lastId = 0;
let socket: WebSocket | undefined;
let reconnects = 0;

/** Runs a watch on the page's one WebSocket, across reconnections. Returns a function that stops it. */
export function watch(watcher: Watcher): () => void {
  const id = ++lastId;
  watchers.set(id, watcher);
  start(id, watcher);
  return () => {
    if (watchers.delete(id)) transmit({ id, stop: true });
  };
}

const start = (id: number, watcher: Watcher): void => transmit({ id, path: watcher.path(), ...watcher.format });

function transmit(message: WatchRequest): void {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message));
}

/** Connects, and reconnects for the life of the page. */
export function connect(): void {
  const own = (socket = openSocket(WATCHES_PATH, WATCH_PROTOCOL));
  // A frozen server closes nothing, and a browser waits long for its reply to a close.
  const reconnect = (): void => {
    clearTimeout(silence);
    own.onopen = own.onmessage = own.onclose = null;
    own.close();
    connection.set("lost");
    setTimeout(connect, backoffDelay(RECONNECT_BACKOFF, reconnects++));
  };
  let silence = setTimeout(reconnect, SILENCE_MS);
  own.onclose = reconnect;
  own.onopen = () => {
    connection.set("live");
    for (const [id, watcher] of watchers) start(id, watcher);
  };
  own.onmessage = ({ data }: MessageEvent<string>) => {
    clearTimeout(silence);
    silence = setTimeout(reconnect, SILENCE_MS);
    reconnects = 0;
    const message = parseJson(data) as WatchMessage;
    const watcher = watchers.get(message.id);
    if (message.type === "END" || message.type === "ERROR") watchers.delete(message.id);
    watcher?.onMessage(message);
  };
}
