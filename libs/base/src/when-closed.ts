/** The part of a stream that reports its end. Streams and sockets of Node are assignable to it. */
interface Closable {
  readonly closed: boolean;
  once(event: "close", listener: () => void): unknown;
}

/**
 * Calls `listener` once the stream is closed, at once if it already is. After an `await`, a plain listener would wait
 * for ever for a `close` event that has already been emitted.
 */
export function whenClosed(stream: Closable, listener: () => void): void {
  if (stream.closed) listener();
  else stream.once("close", listener);
}
