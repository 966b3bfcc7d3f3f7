/** Clients that abort their requests at random moments. The seed is that of the property tests. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { type OutgoingHttpHeaders, connect as connectHttp2, constants } from "node:http2";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import * as fc from "fast-check";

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
  for (const [round, percent] of (await fc.sample(fc.noBias(fc.nat(110)), { numRuns: ROUNDS })).entries()) {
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

/**
 * Sends requests whose streams are closed before a server of this process emits them. A client causes that with a
 * burst of requests and resets, but rarely, so the streams are closed directly.
 */
export async function resetAtOnce(endpoint: Endpoint): Promise<void> {
  const reset = (message: unknown): unknown => (message as { stream: Duplex }).stream.destroy();
  subscribe("http2.server.stream.created", reset);
  try {
    const headers = { ":method": "POST", expect: "100-continue", "content-type": "application/grpc" };
    const { close, stream } = await send(endpoint, { headers, until: /^/ });
    await new Promise((resolve) => stream.resume().on("close", resolve));
    close();
  } finally {
    unsubscribe("http2.server.stream.created", reset);
  }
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
