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

/** Applies {@link dropResetStreams} to a server of grpc-js, which must have its connection injector already. */
export function dropResetCalls(server: object): void {
  const { http2Servers } = server as { readonly http2Servers?: ReadonlyMap<EventEmitter, unknown> };
  assert(http2Servers !== undefined && http2Servers.size > 0, "HTTP/2 server not found in the grpc-js server");
  for (const one of http2Servers.keys()) dropResetStreams(one);
}
