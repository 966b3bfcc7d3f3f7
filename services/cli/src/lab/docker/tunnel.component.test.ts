import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, BlockList, type Server, type Socket, connect, createServer } from "node:net";
import { duplexPair } from "node:stream";
import { buffer } from "node:stream/consumers";
import { expect, it, onTestFinished, vi } from "vitest";
import { type PortMap, Tunnel, serveTunnel } from "./tunnel.ts";

const WAIT = { timeout: 20_000 };

function portOf(server: Server): number {
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

async function serve(handle: (socket: Socket) => void): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, (socket) => handle(socket.on("error", () => undefined)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return portOf(server);
}

function open(ports = (): PortMap => ({})): Tunnel {
  const [outside, inside] = duplexPair();
  serveTunnel(inside, inside, () => `${JSON.stringify(ports())}\n`);
  return new Tunnel(outside, outside);
}

const through = async (target: number, tunnel = open()) => portOf(await tunnel.listen([0], () => target));
const dial = (port: number): Socket => connect({ host: "127.0.0.1", port, allowHalfOpen: true });
const echo = (socket: Socket): void => void socket.pipe(socket);

it("delivers the whole response after the client has closed its half", async () => {
  const data = randomBytes(4_000_000);
  expect((await buffer(dial(await through(await serve(echo))).end(data))).equals(data)).toBe(true);
});

it("delivers the whole request after the server has closed its half", async () => {
  const received = Promise.withResolvers<Buffer>();
  const client = dial(await through(await serve((socket) => received.resolve(buffer(socket.end())))));
  await once(client.resume(), "end");
  client.end("late");
  expect(String(await received.promise)).toBe("late");
});

it("passes a reset on, so that a partial response does not look complete", async () => {
  const client = dial(await through(await serve((socket) => socket.on("data", () => socket.resetAndDestroy()))));
  client.write("request");
  await expect(buffer(client)).rejects.toThrow("ECONNRESET");
});

it("serves others while one client does not read", async () => {
  const tunnel = open();
  const stalled = dial(await through(await serve((socket) => socket.end(Buffer.alloc(50_000_000))), tunnel));
  await once(stalled, "readable");
  const data = randomBytes(20_000_000);
  expect(await buffer(dial(await through(await serve(echo), tunnel)).end(data))).toHaveLength(data.length);
  stalled.destroy();
});

it("closes the other end of aborted connections, and survives more of them than HTTP/2 permits by default", async () => {
  const sockets = new Set<Socket>();
  const target = await serve((socket) => {
    sockets.add(socket);
    echo(socket.on("close", () => sockets.delete(socket)));
  });
  const port = await through(target);
  for (let i = 0; i < 1_500; i++) {
    const client = dial(port);
    client.write(Buffer.alloc(i % 5 === 0 ? 200_000 : 1));
    await once(client, i % 2 === 0 ? "connect" : "data");
    if (i % 7 === 0) client.destroy();
    else client.resetAndDestroy();
  }
  expect(String(await buffer(dial(port).end("alive")))).toBe("alive");
  await vi.waitFor(() => expect(sockets.size).toBe(0), WAIT);
});

it("is an HTTP proxy, but only to the allowed addresses", async () => {
  const allowed = new BlockList();
  allowed.addAddress("127.0.0.1");
  const proxy = portOf(await open().proxy(allowed));
  const target = await serve(echo);
  const send = async (to: string) => String(await buffer(dial(proxy).end(`CONNECT ${to} HTTP/1.1\r\n\r\nhello`)));
  expect(await send(`127.0.0.1:${target}`)).toBe("HTTP/1.1 200 OK\r\n\r\nhello");
  for (const to of [`127.0.0.2:${target}`, `localhost:${target}`, "127.0.0.1:0", "127.0.0.1:65536"])
    expect(await send(to)).toContain("403");
});

it("follows the published ports, and reports another port for one that is taken", async () => {
  const taken = await serve(echo);
  let inside: PortMap = { [taken]: taken };
  let published: PortMap = {};
  void open(() => inside).follow((ports) => (published = ports));
  await vi.waitFor(() => expect(published).toHaveProperty(String(taken)), WAIT);
  const port = published[taken]!;
  expect(port).not.toBe(taken);
  expect(String(await buffer(dial(port).end("hello")))).toBe("hello");
  inside = {};
  await vi.waitFor(() => expect(published).toEqual({}), WAIT);
  await expect(buffer(dial(port))).rejects.toThrow("ECONNREFUSED");
});
