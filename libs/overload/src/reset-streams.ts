import type { EventEmitter } from "node:events";
import type { ServerHttp2Stream } from "node:http2";
import { assert } from "@trireme/base";

/**
 * Makes an HTTP/2 server drop a stream whose reset arrived together with its headers. Node and grpc-js respond to some
 * requests before any handler runs, as with `100 Continue`. On a closed stream that throws and ends the process.
 */
export function dropResetStreams(server: EventEmitter): void {
  const emit = server.emit.bind(server);
  server.emit = (event, ...args: unknown[]) => {
    const stream = event === "stream" ? (args[0] as ServerHttp2Stream) : undefined;
    if (!stream?.closed && !stream?.destroyed) return emit(event, ...args);
    // The error only repeats the code of the reset.
    stream.on("error", () => undefined).destroy();
    return true;
  };
}

/** Returns the HTTP/2 servers within a server of grpc-js, which must have its connection injector already. */
export function http2ServersOf(server: object): EventEmitter[] {
  const { http2Servers } = server as { readonly http2Servers?: ReadonlyMap<EventEmitter, unknown> };
  assert(http2Servers !== undefined && http2Servers.size > 0, "HTTP/2 server not found in the grpc-js server");
  return [...http2Servers.keys()];
}

/** Applies {@link dropResetStreams} to a server of grpc-js. */
export function dropResetCalls(server: object): void {
  for (const one of http2ServersOf(server)) dropResetStreams(one);
}
