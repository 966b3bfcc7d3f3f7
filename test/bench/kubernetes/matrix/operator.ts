// A client like client-go: HTTP/2, the token of a ServiceAccount, and gzip. It decompresses, but does not decode.
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import type { Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { PORTS } from "@trireme/machine";

/** The receive windows of Go's HTTP/2 client. */
const STREAM_WINDOW_BYTES = 4 << 20;
const CONNECTION_WINDOW_BYTES = 1 << 30;

export interface Call {
  readonly method?: string;
  readonly path: string;
  readonly accept?: string;
  readonly withoutGzip?: boolean;
  readonly contentType?: string;
  readonly body?: Uint8Array;
}

export class Operator {
  private readonly session: ClientHttp2Session;
  private readonly token: string;

  constructor(host: string, ca: string, token: string) {
    const settings = { initialWindowSize: STREAM_WINDOW_BYTES };
    this.session = connect(`https://${host}:${PORTS.https}`, { ca, settings, maxSessionMemory: 1024 });
    this.session.on("connect", () => this.session.setLocalWindowSize(CONNECTION_WINDOW_BYTES));
    this.token = token;
  }

  /** Sends a request and discards its response. Throws unless it succeeds. */
  async send(call: Call): Promise<void> {
    const { body } = await this.open(call);
    await new Promise((resolve, reject) => body.on("error", reject).on("end", resolve).resume());
  }

  /** Resolves when the response begins. Throws unless it reports success. */
  async open(call: Call): Promise<{ body: Readable; stream: ClientHttp2Stream }> {
    const { method = "GET", path, accept = "application/json", contentType = "application/json", body } = call;
    const stream = this.session.request({
      ":method": method,
      ":path": path,
      accept,
      authorization: `Bearer ${this.token}`,
      "user-agent": "bench",
      ...(call.withoutGzip ? {} : { "accept-encoding": "gzip" }),
      ...(body && { "content-type": contentType, "content-length": body.length }),
    });
    if (!stream.writableEnded) stream.end(body);
    const headers = await new Promise<Record<string, unknown>>((resolve, reject) => {
      stream.on("response", resolve).on("error", reject);
    });
    const isCompressed = headers["content-encoding"] === "gzip";
    const response = isCompressed ? stream.pipe(createGunzip({ chunkSize: 256 << 10 })) : stream;
    if (Number(headers[":status"]) < 300) return { body: response, stream };
    const text = Buffer.concat(await response.toArray()).toString();
    throw new Error(`${method} ${path}: status ${headers[":status"]}: ${text.slice(0, 300)}`);
  }

  close(): void {
    this.session.destroy();
  }
}
