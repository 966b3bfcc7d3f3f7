import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { TriremeError } from "@trireme/base";
import { WebSocket, WebSocketServer, createWebSocketStream } from "ws";
import { STREAM_STALL_TIMEOUT_MS, type Upgrade, write } from "./exchange.ts";

/** Kubernetes' WebSocket subprotocols for logs. Binary is the default. */
const BINARY = "binary.k8s.io";
const BASE64 = "base64.binary.k8s.io";

/** Prefix of the subprotocol that carries a bearer token, since browsers cannot set WebSocket headers. */
const TOKEN_PROTOCOL = "base64url.bearer.authorization.k8s.io.";

/** Maximum size of a client message. The Python client sends a command's entire stdin as a single message. */
const MAX_MESSAGE_BYTES = 16 * 1024 * 1024;

/**
 * Interval between unsolicited pongs. If a command is not reading stdin, client pings queue behind the unread input,
 * and kubectl disconnects after 60 s without a pong.
 */
const PONG_INTERVAL_MS = 20_000;

class ClientSocket extends WebSocket {
  connection: Duplex | undefined;

  /**
   * Closes with code 1000 by default: non-browser clients treat a close without code as an error. Also ends the
   * connection, since some clients wait for that instead of replying to the close frame.
   */
  override close(code = 1000, reason?: Buffer): void {
    super.close(code, reason);
    this.connection?.end();
  }
}

export function wantsWebSocket(request: IncomingMessage): boolean {
  return request.headers.upgrade?.toLowerCase() === "websocket";
}

/** Returns the subprotocols that a client offers, excluding the one that carries its bearer token. */
export function offeredProtocols(headers: IncomingHttpHeaders): string[] {
  const names = (headers["sec-websocket-protocol"] ?? "").split(",").map((name) => name.trim());
  return names.filter((name) => name !== "" && !name.startsWith(TOKEN_PROTOCOL));
}

/** Converts a bearer token passed as a WebSocket subprotocol into an `Authorization` header value. */
export function authorizationIn(headers: IncomingHttpHeaders): string | undefined {
  const names = (headers["sec-websocket-protocol"] ?? "").split(",").map((name) => name.trim());
  const token = names.find((name) => name.startsWith(TOKEN_PROTOCOL))?.slice(TOKEN_PROTOCOL.length);
  return token === undefined ? undefined : `Bearer ${Buffer.from(token, "base64url").toString()}`;
}

/** Negotiates the log subprotocol. Returns undefined if none is offered; throws BadRequest if none is supported. */
export function logProtocolOf(headers: IncomingHttpHeaders): string | undefined {
  const offered = offeredProtocols(headers);
  const protocol = offered.find((name) => name === BINARY || name === BASE64);
  if (protocol !== undefined || offered.length === 0) return protocol;
  throw new TriremeError("BadRequest", `logs support the protocols ${BINARY} and ${BASE64}, not ${offered.join(", ")}`);
}

/**
 * Accepts a WebSocket with one of the offered protocols. Each chunk of the returned stream is a message: strings are
 * text, buffers are binary. Throws BadRequest for an invalid handshake.
 */
export function acceptWebSocket(
  upgrade: Upgrade,
  request: IncomingMessage,
  protocol: string | undefined,
  maxMessageBytes = MAX_MESSAGE_BYTES,
): Duplex {
  const server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: maxMessageBytes,
    WebSocket: ClientSocket,
  });
  server.on("headers", (lines) => {
    upgrade.detach();
    if (protocol !== undefined) lines.push(`Sec-WebSocket-Protocol: ${protocol}`);
  });
  let problem = "the connection is closed";
  server.on("wsClientError", (error) => (problem = error.message));
  // Hide the header from `ws`, which rejects Kubernetes subprotocol names that contain a slash.
  delete request.headers["sec-websocket-protocol"];
  let accepted: ClientSocket | undefined;
  server.handleUpgrade(request, upgrade.socket, upgrade.head, (socket) => (accepted = socket));
  if (accepted === undefined) throw new TriremeError("BadRequest", problem);
  accepted.connection = upgrade.socket;
  return streamOf(accepted);
}

function streamOf(socket: WebSocket): Duplex {
  const timer = setInterval(() => socket.pong(), PONG_INTERVAL_MS);
  socket.once("close", () => clearInterval(timer));
  const stream = createWebSocketStream(socket, {
    allowHalfOpen: false,
    readableObjectMode: true,
    readableHighWaterMark: 1,
    decodeStrings: false,
  });
  // An error already closes the stream. The listener only prevents an uncaught exception.
  return stream.on("error", () => undefined);
}

/** Sends a log, one message per chunk. */
export function sendLog(client: Duplex, protocol: string | undefined, pieces: AsyncIterable<Buffer>): Promise<void> {
  return sendMessages(client, pieces, (piece) => (protocol === BASE64 ? piece.toString("base64") : piece));
}

/** Sends a message for each chunk and closes the connection. Messages from the client are ignored. */
export async function sendMessages(
  client: Duplex,
  pieces: AsyncIterable<Buffer>,
  encode: (piece: Buffer) => Buffer | string,
): Promise<void> {
  client.resume();
  for await (const piece of pieces) await write(client, encode(piece), STREAM_STALL_TIMEOUT_MS);
  client.end();
}
