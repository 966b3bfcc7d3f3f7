import { type ClientRequest, type IncomingMessage, type OutgoingHttpHeaders, request as httpRequest } from "node:http";
import type { Duplex, Transform } from "node:stream";
import { createGunzip, createInflate } from "node:zlib";
import { TriremeError, errorFrom, ownValue, whenClosed } from "@trireme/base";
import { PROBE_HEADER } from "@trireme/contracts";
import {
  type Exchange,
  type Request,
  STREAM_STALL_TIMEOUT_MS,
  type Upgrade,
  flushHead,
  headerOf,
  writeAll,
} from "../exchange.ts";
import { requestHeaders, responseHeaders } from "./headers.ts";
import { HtmlLinks } from "./html-links.ts";

/** Idle timeout of an upgraded connection. The same as for other streams. */
const IDLE_MS = 4 * 60 * 60 * 1000;

/** TCP keepalive delay, used to detect unreachable clients. */
const TCP_KEEPALIVE_MS = 30_000;

/** The parts of the requested path. */
export interface ProxyPath {
  /** The path up to and including the `proxy` segment. */
  readonly prefix: string;
  /** The path to request from the backend. */
  readonly path: string;
  /** The query string including the leading `?`, or empty. */
  readonly query: string;
  /** Additional request headers. */
  readonly headers?: OutgoingHttpHeaders;
}

/**
 * Proxies a request to the backend over `connection`, streaming bodies in both directions. Resolves once the response
 * or the upgraded connection has ended. Throws BadGateway if the backend sends no valid response.
 */
export async function forwardRequest(exchange: Exchange, connection: Duplex, path: ProxyPath): Promise<void> {
  const { request, upgrade } = exchange;
  const host = upgrade === undefined ? headerOf(request, PROBE_HEADER) : undefined;
  const probe = host === undefined ? {} : { host, "x-forwarded-host": host, accept: "text/html,*/*;q=0.8" };
  const outgoing = send(exchange, connection, { ...path, headers: { ...path.headers, ...probe } });
  const answered = new Promise<Answer>((resolve, reject) => {
    outgoing.once("response", (response) => resolve({ response, head: undefined }));
    outgoing.once("upgrade", (response, _socket, head) => resolve({ response, head }));
    // Later errors, such as trailing data, surface while the response is read.
    outgoing.on("error", reject);
  });
  if (upgrade === undefined) request.pipe(outgoing);
  else outgoing.end();
  let answer: Answer;
  try {
    answer = await answered;
  } catch (thrown) {
    const { code, message } = errorFrom(thrown, "BadGateway");
    if (code !== "BadGateway") throw thrown;
    throw new TriremeError("BadGateway", `error trying to reach service: ${message}`, { cause: thrown });
  }
  const { response, head } = answer;
  if (host !== undefined) {
    const { location = "" } = response.headers;
    if (/^\P{Cc}+$/u.test(location)) exchange.response.setHeader("location", location);
    return void exchange.response.end(String(response.statusCode));
  }
  if (head === undefined) return sendResponse(exchange, response, path);
  if (upgrade === undefined)
    throw new TriremeError("BadGateway", "the service switched protocols without an upgrade request");
  await joinConnections(upgrade, connection, response, head);
}

/** The backend's response. After an upgrade, `head` holds the bytes that followed the headers. */
interface Answer {
  readonly response: IncomingMessage;
  readonly head: Buffer | undefined;
}

function send({ method, request, upgrade }: Exchange, connection: Duplex, target: ProxyPath): ClientRequest {
  const headers = requestHeaders(request.headers, {
    for: request.socket.remoteAddress ?? "",
    host: hostOf(request),
    uri: target.prefix + target.path,
  });
  // A browser needs the links of a page rewritten, which requires one of the DECODERS.
  if (request.headers.accept?.includes("text/html") && "accept-encoding" in headers)
    headers["accept-encoding"] = "gzip";
  Object.assign(headers, target.headers);
  if (upgrade !== undefined) Object.assign(headers, { connection: "Upgrade", upgrade: request.headers.upgrade });
  else if (headerOf(request, "content-length") === undefined && hasBody(request))
    headers["transfer-encoding"] = "chunked";
  return httpRequest({
    createConnection: () => connection,
    method,
    path: target.path + target.query,
    // Browsers accept headers that end with a bare line feed. A probe relays only a status and a location.
    insecureHTTPParser: upgrade === undefined && headerOf(request, PROBE_HEADER) !== undefined,
    headers,
    setHost: false,
  });
}

function hostOf(request: Request): string {
  return headerOf(request, ":authority") ?? headerOf(request, "host") ?? "";
}

/** Whether a request without a declared length has a body. */
function hasBody(request: Request): boolean {
  return "stream" in request ? !request.stream.endAfterHeaders : headerOf(request, "transfer-encoding") !== undefined;
}

async function sendResponse(exchange: Exchange, incoming: IncomingMessage, { prefix }: ProxyPath): Promise<void> {
  const { method, request, response } = exchange;
  const headers = responseHeaders(incoming.headers, prefix, [hostOf(request)]);
  const rewrites = method !== "HEAD" && incoming.headers.location === undefined && isHtml(incoming);
  const decoder = rewrites ? decoderOf(incoming) : undefined;
  if (decoder !== undefined) for (const name of ["content-encoding", "content-length"]) delete headers[name];
  response.statusCode = incoming.statusCode ?? 502;
  for (const [name, value] of Object.entries(headers)) if (value !== undefined) response.setHeader(name, value);
  // An HTTP/1.1 client that is still sending a body is disconnected after the response.
  if (!request.complete && !("stream" in request)) response.setHeader("connection", "close");
  flushHead(response);
  if (method === "HEAD") {
    response.end();
    return;
  }
  const pieces = decoder === undefined ? incoming : rewritten(decoder(incoming), prefix);
  for await (const piece of pieces as AsyncIterable<Buffer>) await writeAll(response, [piece], STREAM_STALL_TIMEOUT_MS);
  response.end();
}

function isHtml(incoming: IncomingMessage): boolean {
  return /^\s*text\/html\s*(?:;|$)/i.test(incoming.headers["content-type"] ?? "");
}

type Decoder = (incoming: IncomingMessage) => AsyncIterable<Buffer>;

/** These need a window of 32 KiB. With zstd and Brotli, the pod could choose one of 128 and 16 MiB. */
const DECODERS: Readonly<Record<string, () => Transform>> = {
  deflate: createInflate,
  gzip: createGunzip,
};

/** Returns a decoder for the response's Content-Encoding, or undefined if it is unsupported. */
function decoderOf({ headers }: IncomingMessage): Decoder | undefined {
  const encoding = (headers["content-encoding"] ?? "identity").trim().toLowerCase();
  if (encoding === "identity") return (incoming) => incoming;
  const create = ownValue(DECODERS, encoding);
  if (create === undefined) return undefined;
  return (incoming) => {
    const decoder = create();
    incoming.once("error", (error) => decoder.destroy(error));
    return incoming.pipe(decoder);
  };
}

async function* rewritten(pieces: AsyncIterable<Buffer>, prefix: string): AsyncGenerator<Buffer> {
  const links = new HtmlLinks(prefix);
  for await (const piece of pieces) yield links.write(piece);
  yield links.end();
}

/** Relays the backend's upgrade response, then copies bytes in both directions until both sides have closed. */
async function joinConnections(
  upgrade: Upgrade,
  connection: Duplex,
  { rawHeaders, statusMessage }: IncomingMessage,
  head: Buffer,
): Promise<void> {
  const { socket } = upgrade;
  upgrade.detach();
  socket.allowHalfOpen = true;
  socket.setKeepAlive(true, TCP_KEEPALIVE_MS);
  socket.setTimeout(IDLE_MS, () => socket.destroy());
  const closed = new Promise<void>((resolve) => whenClosed(socket, resolve));
  const lines = rawHeaders.flatMap((name, i) => (i % 2 === 0 ? [`${name}: ${rawHeaders[i + 1]}\r\n`] : []));
  socket.write(Buffer.from(`HTTP/1.1 101 ${statusMessage}\r\n${lines.join("")}\r\n`, "latin1"));
  if (head.length > 0) socket.write(head);
  if (upgrade.head.length > 0) connection.write(upgrade.head);
  let stalled: NodeJS.Timeout | undefined;
  connection.on("pause", () => (stalled = setTimeout(() => socket.destroy(), STREAM_STALL_TIMEOUT_MS)));
  connection.on("resume", () => clearTimeout(stalled));
  connection.once("close", () => (connection.readableEnded ? undefined : socket.destroy()));
  socket.pipe(connection);
  connection.pipe(socket);
  await closed;
  clearTimeout(stalled);
}
