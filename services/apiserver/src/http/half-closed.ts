import { type ServerHttp2Stream, constants } from "node:http2";

/** Maximum time for an HTTP/2 client to end its request body after the response. Then the stream is reset. */
const HALF_CLOSED_TIMEOUT_MS = 5000;

/** Resets the stream if the client has not finished its request body within {@link HALF_CLOSED_TIMEOUT_MS}. */
export function resetHalfClosed(stream: ServerHttp2Stream): void {
  if (stream.closed || stream.endAfterHeaders || stream.readableEnded) return;
  const timer = setTimeout(() => stream.close(constants.NGHTTP2_NO_ERROR), HALF_CLOSED_TIMEOUT_MS);
  stream.once("close", () => clearTimeout(timer));
}
