import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from "node:http2";
import type { IncomingHttpHeaders } from "node:http";
import { Readable } from "node:stream";
import type { TLSSocket } from "node:tls";

/** Maximum number of concurrent streams per connection. It is below the servers' limit of 250, beyond which requests wait. */
const MAX_STREAMS = 200;

/** Flow control windows. With the default of 64 KiB, a large list would wait for a round trip after each. */
const STREAM_WINDOW_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 4 * STREAM_WINDOW_BYTES;

/** A response of either HTTP version. Its body emits `end` only if it is complete. */
export interface Response extends Readable {
  readonly statusCode?: number | undefined;
  readonly headers: IncomingHttpHeaders;
}

interface Connection {
  readonly session: ClientHttp2Session;
  streams: number;
  /** A retired connection accepts no new streams, and closes after its last one. */
  isRetired: boolean;
}

/**
 * Sends GET requests to one server as streams of a shared HTTP/2 connection. A component has dozens of informers, and a
 * TLS handshake for each would cost several times as much as its list and watch.
 */
export class Multiplexer {
  private readonly address: string;
  private readonly dial: () => TLSSocket;
  private readonly connections = new Set<Connection>();

  /** `dial` opens a TLS connection that negotiates `h2`. */
  constructor(address: string, dial: () => TLSSocket) {
    this.address = address;
    this.dial = dial;
  }

  /** Sends a request. The caller must handle the stream's errors. */
  get(path: string, headers: Readonly<Record<string, string | number>>): ClientHttp2Stream {
    const connection = this.usable().find(({ streams }) => streams < MAX_STREAMS) ?? this.connect();
    const stream = connection.session.request({ ...headers, ":path": path });
    connection.streams += 1;
    stream.once("close", () => {
      connection.streams -= 1;
      if (connection.isRetired && connection.streams === 0) connection.session.destroy();
    });
    return stream;
  }

  /** Resolves with whether the server has answered a PING. Returns undefined if no connection is established. */
  ping(): Promise<boolean> | undefined {
    const connection = this.usable().find(({ session }) => !session.connecting);
    return connection && new Promise((resolve) => connection.session.ping((error) => resolve(error === null)));
  }

  /** Sends later requests over a new connection. Open streams continue. */
  retire(): void {
    for (const connection of this.connections) {
      connection.isRetired = true;
      if (connection.streams === 0) connection.session.destroy();
    }
  }

  close(): void {
    for (const { session } of this.connections) session.destroy();
  }

  private usable(): Connection[] {
    return [...this.connections].filter(
      ({ session, isRetired }) => !isRetired && !session.closed && !session.destroyed,
    );
  }

  private connect(): Connection {
    const settings = { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES };
    const session = connect(`https://${this.address}`, { createConnection: this.dial, settings });
    const connection = { session, streams: 0, isRetired: false };
    this.connections.add(connection);
    session.once("connect", () => session.destroyed || session.setLocalWindowSize(CONNECTION_WINDOW_BYTES));
    // The streams report the error of their session.
    session.on("error", () => undefined);
    session.once("close", () => this.connections.delete(connection));
    return connection;
  }
}

/** Returns the response on a stream. The stream itself also emits `end` after a reset or a lost connection. */
export function responseOf(stream: ClientHttp2Stream, headers: IncomingHttpHeaders): Response {
  const body = new Readable({
    read: () => void stream.resume(),
    destroy(error, done) {
      if (!stream.destroyed) stream.close(constants.NGHTTP2_CANCEL);
      done(error);
    },
  });
  let isComplete = false;
  stream.on("data", (chunk: Buffer) => body.push(chunk) || stream.pause());
  stream.once("end", () => {
    isComplete = !stream.rstCode && stream.session?.destroyed !== true;
    if (isComplete) body.push(null);
  });
  stream.once("close", () => isComplete || body.destroy());
  return Object.assign(body, { statusCode: Number(headers[":status"]), headers });
}
