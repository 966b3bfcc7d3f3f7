/** Clients that abort their requests at random moments. The seed is that of the property tests. */
import { once } from "node:events";
import { type OutgoingHttpHeaders, connect as connectHttp2, constants } from "node:http2";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import fc from "fast-check";

const HOST = "127.0.0.1";

/** Aborts for each kind of request. Raise it for a longer search. */
const ROUNDS = Number(process.env["TRIREME_ABORTS"] ?? 8);

export interface Endpoint {
  readonly host?: string;
  readonly port: number;
  readonly tls?: ConnectionOptions;
}

export interface Request {
  /** With headers, `bytes` is the body of an HTTP/2 request. Otherwise it is written to the connection. */
  readonly headers?: OutgoingHttpHeaders;
  readonly bytes?: Buffer | string;
  /** Whether the body stays open, as in a bidirectional call. */
  readonly isOpen?: boolean;
  /** Matches the response, including its headers, once it has progressed far enough. */
  readonly until: RegExp;
}

/** Aborts a request repeatedly within the time that it takes. It must succeed before and afterwards. */
export async function abortRepeatedly(endpoint: Endpoint, request: Request): Promise<void> {
  // The first request of a kind is much slower.
  await complete(endpoint, request);
  const tookMs = await complete(endpoint, request);
  for (const [round, percent] of fc.sample(fc.noBias(fc.nat(110)), ROUNDS).entries()) {
    const { aborts, close, stream } = await send(endpoint, request);
    stream.resume();
    // A timer waits at least a millisecond, which is too long for some requests.
    const delayMs = (tookMs * percent) / 100;
    await (delayMs < 1 ? nextTurn() : sleep(delayMs));
    aborts[round % aborts.length]!();
    // The server must get the abort before the connection closes.
    setTimeout(close, 20);
  }
  await complete(endpoint, request);
}

/** Sends HTTP/2 requests in one write with their resets, which Node's client cannot do. Waits until a ping returns. */
export async function resetAtOnce({ host = HOST, port, tls }: Endpoint): Promise<void> {
  const [HEADERS, RST_STREAM, SETTINGS, PING, END_HEADERS] = [1, 3, 4, 6, 4];
  const frame = (type: number, flags: number, id: number, payload = ""): string =>
    String.fromCharCode(0, 0, payload.length, type, flags, 0, 0, 0, id) + payload;
  const literal = (text: string): string => String.fromCharCode(text.length) + text;
  const common = { ":method": "POST", ":scheme": "https", ":authority": "a", ":path": "/missing" };
  let [bytes, id] = [`PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n${frame(SETTINGS, 0, 0)}`, 1];
  for (const more of [{ expect: "100-continue" }, { "content-type": "application/grpc" }]) {
    const fields = Object.entries({ ...common, ...more }).map((field) => `\0${field.map(literal).join("")}`);
    for (const code of [constants.NGHTTP2_NO_ERROR, constants.NGHTTP2_INTERNAL_ERROR, constants.NGHTTP2_CANCEL]) {
      bytes += frame(HEADERS, END_HEADERS, id, fields.join(""));
      bytes += frame(RST_STREAM, 0, id, String.fromCharCode(0, 0, 0, code));
      id += 2;
    }
  }
  const socket = connectTls({ ...tls, host, port, ALPNProtocols: ["h2"] });
  socket.write(bytes + frame(PING, 0, 0, "finished"), "latin1");
  for await (const data of socket) if (String(data).includes("finished")) return;
  throw new Error("the server closed the connection");
}

async function complete(endpoint: Endpoint, request: Request): Promise<number> {
  const { close, stream } = await send(endpoint, request);
  const started = performance.now();
  let received = "";
  await new Promise<void>((resolve, reject) => {
    const add = (text: string): void => void (request.until.test((received += text)) && resolve());
    stream.on("response", (headers) => add(JSON.stringify(headers)));
    stream.on("data", (data: Buffer) => add(data.toString("latin1")));
    stream.on("close", () => reject(new Error(`unexpected response: ${received.slice(0, 600)}`)));
  }).finally(close);
  return performance.now() - started;
}

async function send({ host = HOST, port, tls }: Endpoint, { headers, bytes, isOpen }: Request) {
  const quiet = <T extends NodeJS.EventEmitter>(emitter: T): T => emitter.on("error", () => undefined);
  const tcp = quiet(connect({ host, port, noDelay: true }));
  const ALPNProtocols = [headers ? "h2" : "http/1.1"];
  const socket = tls ? quiet(connectTls({ ...tls, host, socket: tcp, ALPNProtocols })) : tcp;
  await once(socket, tls ? "secureConnect" : "connect");
  const reset = (): unknown => tcp.resetAndDestroy();
  if (headers === undefined) {
    socket.write(bytes ?? "");
    const close = (): unknown => socket.destroy();
    const garble = (): unknown => tcp.write(Buffer.alloc(64, 0xff));
    return { stream: socket as Duplex, close, aborts: [reset, close, () => socket.end(), garble] };
  }
  const session = quiet(connectHttp2("https://localhost", { createConnection: () => socket }));
  const stream = quiet(session.request(headers));
  if (bytes !== undefined) stream.write(bytes);
  if (!isOpen) stream.end();
  const close = (): void => session.destroy();
  const cancel = (): void => stream.close(constants.NGHTTP2_CANCEL);
  const failure = new Error("aborted");
  return {
    stream: stream as Duplex,
    close,
    aborts: [reset, cancel, () => stream.destroy(failure), () => session.destroy(failure)],
  };
}
