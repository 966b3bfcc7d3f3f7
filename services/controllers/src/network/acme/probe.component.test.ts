import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, it } from "vitest";
import { probe } from "./probe.ts";

it.each([
  ["200 OK\r\nContent-Length: 2\r\n\r\nok", "ok"],
  ["200 OK\r\n\r\nok", "ok"],
  ["101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n", undefined],
])("ends after the response %j", { timeout: 8000 }, async (response, expected) => {
  await using server = createServer((socket) => socket.once("data", () => socket.end(`HTTP/1.1 ${response}`)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  expect(await probe("127.0.0.1", (server.address() as AddressInfo).port, "a.test")).toBe(expected);
});
