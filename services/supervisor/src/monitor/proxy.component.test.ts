import { once } from "node:events";
import { type AddressInfo, type Socket, createServer } from "node:net";
import { expect, it } from "vitest";
import { proxyResponds } from "./proxy.ts";

it.each<[string, boolean, (socket: Socket) => void]>([
  ["rejects the request", true, (socket) => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n")],
  ["closes the connection", true, (socket) => socket.end()],
  ["resets the connection", true, (socket) => socket.resetAndDestroy()],
  ["hangs", false, () => undefined],
])("a proxy that %s responds: %s", async (_, expected, handle) => {
  const server = createServer((socket) => socket.once("data", () => handle(socket)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  expect(await proxyResponds("127.0.0.1", port, 1_000)).toBe(expected);
  await once(server.close(), "close");
  expect(await proxyResponds("127.0.0.1", port)).toBe(false);
});
