/**
 * Goal: the server closes the connection on an HTTP/2 frame flood. Method: hand-crafted frames (RFC 9113, section 4.1).
 * Node.js enforces the frame limits; this test detects a Node.js release that lacks them.
 */
import { once } from "node:events";
import { connect as connectHttp2, constants } from "node:http2";
import { connect } from "node:tls";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

/** Frames per write. Large enough that a single read overflows the server's response queue. */
const BATCH = 5000;

const TYPE = { data: 0, headers: 1, priority: 2, reset: 3, settings: 4, ping: 6, continuation: 9 } as const;
const END_STREAM = 1;
const END_HEADERS = 4;

function frame(type: keyof typeof TYPE, flags: number, stream: number, payload: readonly number[] = []): Buffer {
  const { length } = payload;
  const head = Buffer.from([0, length >> 8, length & 0xff, TYPE[type], flags, 0, 0, 0, 0]);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, Buffer.from(payload)]);
}

/** `GET https://x/livez` in HPACK: two indexed fields and two literal ones. */
const GET_LIVEZ = [0x82, 0x87, 0x04, 6, ...Buffer.from("/livez"), 0x01, 1, ...Buffer.from("x")];
const FIELD = [0x00, 1, ...Buffer.from("a"), 1, ...Buffer.from("b")];
const CANCEL = [0, 0, 0, 8];

const FLOODS: Readonly<Record<string, (i: number) => Buffer>> = {
  pings: () => frame("ping", 0, 0, Array<number>(8).fill(0)),
  settings: () => frame("settings", 0, 0),
  "empty data": (i) => (i === 0 ? frame("headers", END_HEADERS, 1, GET_LIVEZ) : frame("data", 0, 1)),
  "headers without end": (i) =>
    i === 0 ? frame("headers", END_STREAM, 1, GET_LIVEZ) : frame("continuation", 0, 1, FIELD),
  "requests that are reset at once": (i) =>
    Buffer.concat([
      frame("headers", END_STREAM | END_HEADERS, 2 * i + 1, GET_LIVEZ),
      frame("reset", 0, 2 * i + 1, CANCEL),
    ]),
};

it.each(Object.keys(FLOODS))("a flood of %s ends its connection", async (name) => {
  const socket = connect({
    host: "127.0.0.1",
    port: server.ports.rest,
    rejectUnauthorized: false,
    ALPNProtocols: ["h2"],
  });
  socket.on("error", () => undefined);
  await once(socket, "secureConnect");
  socket.resume();
  const closed = new Promise<void>((resolve) => socket.once("close", () => resolve()));
  socket.write(Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frame("settings", 0, 0)]));
  for (let i = 0; !socket.destroyed;) {
    const batch = Array.from({ length: BATCH }, () => FLOODS[name]!(i++));
    if (!socket.write(Buffer.concat(batch))) {
      await Promise.race([new Promise<void>((resolve) => socket.once("drain", resolve)), closed]);
    }
    await new Promise((resolve) => setImmediate(resolve));
  }
  await closed;
});

it("a flood of pipelined HTTP/1.1 requests ends its connection", async () => {
  const socket = connect({ host: "127.0.0.1", port: server.ports.rest, rejectUnauthorized: false });
  let received = "";
  socket.on("error", () => undefined).on("data", (chunk) => (received += String(chunk)));
  socket.write("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n".repeat(BATCH));
  await new Promise((resolve) => socket.once("close", resolve));
  expect(received.split("200 OK").length).toBeLessThan(BATCH);
});

it("a burst of requests on many connections is refused in part, and clients may retry them", async () => {
  const url = `https://127.0.0.1:${server.ports.rest}`;
  const sessions = Array.from({ length: 4 }, () => connectHttp2(url, { rejectUnauthorized: false }));
  await Promise.all(sessions.map((session) => once(session, "remoteSettings")));
  const streams = sessions.flatMap((session) =>
    Array.from({ length: 200 }, () => session.request({ ":path": "/livez" })),
  );
  for (const stream of streams) stream.on("error", () => undefined).resume();
  await Promise.all(streams.map((stream) => new Promise((resolve) => stream.once("close", resolve))));
  for (const session of sessions) session.destroy();
  const { NGHTTP2_NO_ERROR, NGHTTP2_REFUSED_STREAM } = constants;
  expect(new Set(streams.map(({ rstCode }) => rstCode))).toEqual(new Set([NGHTTP2_NO_ERROR, NGHTTP2_REFUSED_STREAM]));
});
