import type { IncomingMessage, ServerResponse } from "node:http";
import { type Http2ServerRequest, Http2ServerResponse } from "node:http2";
import type { Writable } from "node:stream";
import type { TLSSocket } from "node:tls";
import { TriremeError } from "@trireme/base";
import { formatWarning, statusOf } from "@trireme/api";
import type { RequestAudit } from "../audit/request-audit.ts";
import type { Credential } from "../auth/tokens/claims.ts";
import type { Caller } from "../request/request.ts";
import { isCompressible } from "../storage/compressible.ts";
import { encode } from "./encoding.ts";
import { gzipOf } from "./chunks/gzip.ts";
import { MEDIA_TYPES, errorEncodingOf } from "./negotiation.ts";
import { PAUSE, SLICE_BYTES, slicesOf } from "./chunks/slices.ts";

export type Request = IncomingMessage | Http2ServerRequest;
export type Response = ServerResponse | Http2ServerResponse;
type Headers = Readonly<Record<string, string | string[]>>;

/** A connection whose client has requested a protocol upgrade. */
export interface Upgrade {
  readonly socket: TLSSocket;
  /** Bytes already received after the request headers. */
  readonly head: Buffer;
  /**
   * Detaches the connection from the HTTP server. No response can be sent afterwards. The exchange's signal still
   * works.
   */
  detach(): void;
}

/** One HTTP request and its response. */
export interface Exchange {
  readonly request: Request;
  readonly response: Response;
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly caller: Caller;
  /** Describes the certificate or token of an authenticated caller. */
  readonly credential: () => Credential;
  readonly audit: RequestAudit;
  /**
   * Reads the request body within the caller's limits. Call it after authorization. The result is cached, so only the
   * first call can replace the default size limit.
   */
  readonly body: (maxBytes?: number) => Promise<Buffer>;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
  /** Set if the client requests a protocol upgrade. */
  readonly upgrade?: Upgrade | undefined;
}

/** A client that reads less than one slice in this time (2 KB/s) is disconnected. */
const STALL_TIMEOUT_MS = 30_000;

/** Write timeout for logs and pod streams. Generous, because `kubectl logs | less` may not read for minutes. */
export const STREAM_STALL_TIMEOUT_MS = 10 * 60_000;

/** Waits in the user's fair queue; see {@link paceWrites}. */
type Turn = () => Promise<void> | undefined;

const turns = new WeakMap<Response, Turn>();

/** Applies per-user fair queuing to each slice of a response. */
export function paceWrites(response: Response, turn: Turn): void {
  turns.set(response, turn);
}

/** Yields to other requests before the next part of a response is rendered. */
export async function nextTurn(response: Response): Promise<void> {
  await (turns.get(response)?.() ?? new Promise((resolve) => setImmediate(resolve)));
}

/** Returns the first value of a header. */
export function headerOf(request: Request, name: string): string | undefined {
  const value = request.headers[name];
  return Array.isArray(value) ? value[0] : value;
}

export function sendBytes(
  response: Response,
  code: number,
  body: Buffer | string,
  contentType = "application/json",
  headers: Headers = {},
): void {
  const bytes = typeof body === "string" ? Buffer.from(body) : body;
  setHead(response, code, contentType, headers);
  const isCompressed = bytes.length > COMPRESSED_FROM_BYTES && acceptsGzip(response) && isCompressible(bytes);
  if (!isCompressed) response.setHeader("content-length", bytes.length);
  if (bytes.length <= SLICE_BYTES || isHead(response)) response.end(bytes);
  // An error means that the client has disconnected.
  else
    void (isCompressed ? sendCompressed(response, [bytes]) : sendAll(response, [bytes])).catch(() =>
      response.destroy(),
    );
}

export function sendJson(response: Response, code: number, value: unknown, headers: Headers = {}): void {
  sendBytes(response, code, JSON.stringify(value), "application/json", headers);
}

/** Sends an error as a Status. Aborts the response instead if its headers have already been sent. */
export function sendError(response: Response, thrown: unknown): void {
  if (response.headersSent || response.destroyed) {
    response.destroy();
    return;
  }
  const status = statusOf(thrown);
  const encoding = errorEncodingOf(headerOf(response.req as Request, "accept"));
  // Set Retry-After only if the error specifies a delay: clients retry silently on it, which hides the error.
  const retry = status.details?.retryAfterSeconds;
  const headers: Record<string, string> = retry === undefined ? {} : { "retry-after": String(retry) };
  sendBytes(response, status.code ?? 500, encode(status, encoding), MEDIA_TYPES[encoding], headers);
}

/** Streams a response. Chunks are generated lazily as the client reads. */
export async function sendPieces(
  response: Response,
  pieces: Iterable<Buffer>,
  contentType = "application/json",
  headers: Headers = {},
): Promise<void> {
  setHead(response, 200, contentType, headers);
  if (isHead(response)) return void response.end();
  const mayCompress = acceptsGzip(response);
  const [all, bytes] = await begin(response, pieces, mayCompress ? COMPRESSED_FROM_BYTES : SHORT_BYTES);
  if (bytes <= SHORT_BYTES) response.end(Buffer.concat([...all], bytes));
  else await (mayCompress && bytes > COMPRESSED_FROM_BYTES ? sendCompressed : sendAll)(response, all);
}

function setHead(response: Response, code: number, type: string, headers: Headers): void {
  response.statusCode = code;
  response.setHeader("content-type", type);
  response.setHeader("cache-control", "no-cache, private");
  for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
}

/** A shorter body is written together with its end. */
const SHORT_BYTES = 32 * 1024;

/** Bodies above this size are compressed if the client accepts gzip, as in Kubernetes. */
const COMPRESSED_FROM_BYTES = 128 * 1024;

function acceptsGzip(response: Response): boolean {
  return acceptsEncoding(response.req as Request, "gzip");
}

export function acceptsEncoding(request: Request, encoding: string): boolean {
  const accepted = headerOf(request, "accept-encoding") ?? "";
  return accepted.split(",").some((token) => token.trim() === encoding);
}

/** Reads ahead until the body ends or exceeds `maxBytes`. Returns the full body, and the bytes that were read. */
async function begin(
  response: Response,
  body: Iterable<Buffer>,
  maxBytes: number,
): Promise<[Iterable<Buffer>, number]> {
  const pieces = body[Symbol.iterator]();
  const first: Buffer[] = [];
  let bytes = 0;
  while (bytes <= maxBytes) {
    const { value, done } = pieces.next();
    if (done === true) return [first, bytes];
    if (value === PAUSE) await nextTurn(response);
    else first.push(value);
    bytes += value.length;
  }
  const all = function* (): Generator<Buffer> {
    yield* first.splice(0);
    yield* { [Symbol.iterator]: () => pieces };
  };
  return [all(), bytes];
}

async function sendCompressed(response: Response, pieces: Iterable<Buffer>): Promise<void> {
  response.setHeader("content-encoding", "gzip");
  response.setHeader("vary", "Accept-Encoding");
  for await (const parts of gzipOf(pieces)) await writeAll(response, parts);
  response.end();
}

async function sendAll(response: Response, pieces: Iterable<Buffer>): Promise<void> {
  await writeAll(response, pieces);
  response.end();
}

/** Writes chunks in slices of {@link SLICE_BYTES}, respecting backpressure. */
export async function writeAll(
  response: Response,
  pieces: Iterable<Buffer>,
  stallMs = STALL_TIMEOUT_MS,
): Promise<void> {
  const turn = turns.get(response);
  await turn?.();
  for (const { bytes, release } of slicesOf(pieces)) {
    await (bytes === PAUSE ? nextTurn(response) : write(response, bytes, stallMs));
    release?.();
    // A short slice is the last one, so there is no need to yield after it.
    if (bytes.length === SLICE_BYTES) await turn?.();
  }
}

/**
 * Writes and waits until the connection has taken the bytes, so that the caller may overwrite them. Rejects with
 * Cancelled if the client disconnects, and disconnects a client that reads nothing for `stallMs`.
 */
export function write(stream: Writable, bytes: Buffer | string, stallMs = STALL_TIMEOUT_MS): Promise<void> {
  // An HTTP/2 response has no `destroyed`, and emits no further event once it is closed.
  const inner = stream instanceof Http2ServerResponse ? stream.stream : stream;
  if (inner.destroyed || stream.writableEnded) return Promise.reject(clientDisconnected());
  return new Promise((resolve, reject) => {
    const settle = (isClosed: boolean): void => {
      clearTimeout(timer);
      stream.off("close", onClose);
      if (isClosed) reject(clientDisconnected());
      else resolve();
    };
    const onClose = (): void => settle(true);
    const timer = setTimeout(() => stream.destroy(), stallMs);
    stream.on("close", onClose);
    stream.write(bytes, (error) => settle(Boolean(error) || inner.destroyed));
  });
}

/** Returns `Warning` headers in Kubernetes' format. */
export function warningHeaders(warnings: readonly string[]): Readonly<Record<string, string[]>> {
  if (warnings.length === 0) return {};
  return { warning: warnings.map(formatWarning) };
}

/** Flushes the status and headers. The cast is needed because the HTTP/2 typings omit `flushHeaders`. */
export function flushHead(response: Response): void {
  (response as ServerResponse).flushHeaders();
}

function isHead(response: Response): boolean {
  return response.req.method === "HEAD";
}

function clientDisconnected(): TriremeError {
  return new TriremeError("Cancelled", "the client disconnected");
}
