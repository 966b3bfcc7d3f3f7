import { once } from "node:events";
import type { Socket } from "node:net";
import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { HandshakeQueue } from "./handshake-queue.ts";

let started: Socket[];
let queue: HandshakeQueue;

beforeEach(() => {
  started = [];
  queue = new HandshakeQueue((socket) => started.push(socket), 600_000);
});
afterEach(() => queue.clear());

function connect(remoteAddress: string, hello = ""): Socket {
  const socket = Object.assign(new PassThrough(), { remoteAddress }) as unknown as Socket;
  queue.add(socket);
  socket.write(hello);
  return socket;
}

const flood = (count: number, helloOf: (index: number) => string): Socket[] =>
  Array.from({ length: count }, (_, index) => connect("flooder", helloOf(index)));

it.each([
  ["another address", "other", (index: number) => "x".repeat(index + 1)],
  ["another ClientHello", "flooder", () => "x"],
])("does not queue a client with %s behind a flood", async (_, address, helloOf) => {
  flood(100, helloOf);
  const client = connect(address, "hello");
  flood(100, helloOf);
  await expect.poll(() => started.length).toBe(201);
  expect(started.indexOf(client)).toBeLessThan(8);
  expect(String(client.read())).toBe("hello");
});

it("starts few handshakes per event loop iteration", async () => {
  flood(100, () => "x");
  await setImmediate();
  expect(started.length).toBeLessThanOrEqual(8);
});

it("skips connections that were closed or sent too much while they waited", async () => {
  const all = flood(20, () => "x");
  all[10]!.end();
  all[11]!.write("x".repeat(20_000));
  await expect.poll(() => started.length).toBe(18);
  expect(all.flatMap((socket, index) => (socket.destroyed ? [index] : []))).toEqual([10, 11]);
});

it("closes the oldest connection of the busiest address at its limit", () => {
  const all = [connect("other"), ...flood(4096, () => "")];
  expect(all.flatMap((socket, index) => (socket.destroyed ? [index] : []))).toEqual([1]);
});

it("closes a silent connection after the timeout", async () => {
  queue = new HandshakeQueue((socket) => started.push(socket), 1);
  await once(connect("silent"), "close");
  expect(started).toEqual([]);
});

it.each([
  ["does not rest during a burst", 1000, 20],
  ["rests during a flood", 2000, 4],
])("on a busy server, %s", async (_, silent, expected) => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  let user = 0;
  vi.spyOn(process, "threadCpuUsage").mockImplementation(() => ({ user: (user += 50_000), system: 0 }));
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  flood(silent, () => "");
  flood(20, () => "x");
  for (let i = 0; i < 10; i++) await setImmediate();
  expect(started.length).toBe(expected);
});
