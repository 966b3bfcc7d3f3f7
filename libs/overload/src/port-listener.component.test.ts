import { once } from "node:events";
import { type Socket, connect, createServer } from "node:net";
import { afterEach, describe, expect, it } from "vitest";
import { PortListener } from "./port-listener.ts";

const HOST = "127.0.0.1";
const TIMEOUT_MS = 60_000;
const clients: Socket[] = [];
const listeners: PortListener[] = [];

function listenerFor(server = createServer()): PortListener {
  const listener = new PortListener(server, TIMEOUT_MS);
  listeners.push(listener);
  return listener;
}

function greet(port: number): Socket {
  const client = connect(port, HOST);
  client.write("hello");
  return client;
}

afterEach(async () => {
  for (const client of clients.splice(0)) client.destroy();
  await Promise.all(listeners.splice(0).map((listener) => listener.close()));
});

describe("PortListener", () => {
  it("accepts a burst of connections", async () => {
    let accepted = 0;
    const port = await listenerFor(createServer((socket) => socket.on("data", () => (accepted += 1)).resume())).listen(
      0,
      HOST,
    );
    clients.push(...Array.from({ length: 200 }, () => greet(port)));
    await expect.poll(() => accepted).toBe(200);
  });

  it("rejects a port in use", async () => {
    const port = await listenerFor().listen(0, HOST);
    await expect(new PortListener(createServer(), TIMEOUT_MS).listen(port, HOST)).rejects.toThrow("EADDRINUSE");
  });

  it("closes when the last connection is closed", async () => {
    const { promise: allAccepted, resolve } = Promise.withResolvers<void>();
    let accepted = 0;
    const server = createServer((socket) => {
      socket.resume();
      if (++accepted === 8) resolve();
    });
    const listener = new PortListener(server, TIMEOUT_MS);
    const port = await listener.listen(0, HOST);
    const open = Array.from({ length: 8 }, () => greet(port));
    await allAccepted;
    let isClosed = false;
    const closed = listener.close().then(() => (isClosed = true));
    await expect(once(connect(port, HOST), "connect")).rejects.toThrow("ECONNREFUSED");
    expect(isClosed).toBe(false);
    for (const client of open) client.destroy();
    await closed;
  });
});
