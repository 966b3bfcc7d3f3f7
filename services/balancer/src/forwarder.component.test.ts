import { spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, type Server, type Socket, connect, createServer } from "node:net";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { Forwarder, type Target } from "./forwarder.ts";

const servers: Server[] = [];
const sockets: Socket[] = [];
const forwarders: Forwarder[] = [];

afterEach(() => {
  vi.useRealTimers();
  for (const forwarder of forwarders.splice(0)) forwarder.close();
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) server.close();
});

/** Starts a server that responds to each line with its name and the line. */
async function echo(name: string): Promise<Target> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.push(socket);
    socket.on("data", (data) => socket.write(`${name}:${String(data)}`));
    socket.on("end", () => socket.end("bye"));
    socket.on("error", () => undefined);
  });
  servers.push(server);
  await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
  return { key: name, host: "127.0.0.1", port: (server.address() as AddressInfo).port };
}

/** Starts a server that accepts nothing, and fills its backlog. The kernel then drops each SYN, as during a wait. */
async function silent(): Promise<Target> {
  const script = `const server = net.createServer().listen({ host: "127.0.0.1", port: 0, backlog: 1 }, () => {
    fs.writeSync(1, String(server.address().port));
    fs.readSync(0, Buffer.alloc(1));
    process.exit();
  });`;
  const child = spawn(process.execPath, ["-e", script]);
  onTestFinished(() => void child.stdin.end());
  const port = Number(String(await once(child.stdout, "data")));
  for (let i = 0; i < 2; i++) await once(dial(port).socket, "connect");
  return { key: "silent", host: "127.0.0.1", port };
}

async function forward(
  targets: readonly Target[] | (() => readonly Target[]),
  failures: string[] = [],
  retryMs = 0,
): Promise<{ forwarder: Forwarder; port: number }> {
  const forwarder = new Forwarder({
    targets: typeof targets === "function" ? targets : () => targets,
    connectTimeoutMs: 30_000,
    retryMs,
    onConnectFailure: (target) => void failures.push(target.key),
  });
  forwarders.push(forwarder);
  const port = await forwarder.listen(0, "127.0.0.1");
  return { forwarder, port };
}

function dial(port: number): { socket: Socket; received: Promise<string> } {
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
  sockets.push(socket);
  let text = "";
  socket.on("data", (data) => {
    text += String(data);
  });
  socket.on("error", () => undefined);
  return { socket, received: new Promise((resolve) => socket.on("close", () => resolve(text))) };
}

describe("Forwarder", () => {
  it("forwards data both ways, and a half-close", async () => {
    const { port } = await forward([await echo("a")]);
    const { socket, received } = dial(port);
    socket.write("hello ");
    socket.once("data", () => socket.end());
    expect(await received).toBe("a:hello bye");
  });

  it("forwards more data than its buffers hold", async () => {
    const big = Buffer.alloc(8 * 1024 * 1024, "x");
    const server = createServer((socket) => socket.end(big));
    servers.push(server);
    await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
    const target = { key: "big", host: "127.0.0.1", port: (server.address() as AddressInfo).port };
    const { port } = await forward([target]);
    const { socket, received } = dial(port);
    socket.on("end", () => socket.end());
    expect((await received).length).toBe(big.length);
  });

  it("tries the next target when one refuses, without losing data", async () => {
    const refusing = { key: "down", host: "127.0.0.1", port: 1 };
    const failures: string[] = [];
    const { port } = await forward([refusing, await echo("b")], failures);
    const { socket, received } = dial(port);
    socket.write("x");
    socket.once("data", () => socket.end());
    expect(await received).toBe("b:xbye");
    expect(failures).toEqual(["down"]);
  });

  it("waits for the last target beyond the connect timeout", async () => {
    const target = await echo("a");
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    const { port } = await forward(() => {
      // Simulate a process stall during the connection attempt.
      process.nextTick(() => vi.advanceTimersByTime(3_000));
      return [target];
    });
    const { socket, received } = dial(port);
    socket.end("x");
    expect(await received).toBe("a:xbye");
  });

  it.each([
    [600_000, "a:xbye"],
    [0, ""],
  ])("tries again after a timeout only within retryMs of %i", async (retryMs, expected) => {
    const turns = [await silent(), await echo("a")];
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    const nextTurn = (): Target[] => {
      if (turns.length === 2) setImmediate(() => vi.advanceTimersByTime(10_000));
      return turns.splice(0, 1);
    };
    const { socket, received } = dial((await forward(nextTurn, [], retryMs)).port);
    socket.end("x");
    expect(await received).toBe(expected);
  });

  it("resets a client at once when no target accepts", async () => {
    const { port } = await forward([{ key: "down", host: "127.0.0.1", port: 1 }], [], 600_000);
    expect(await dial(port).received).toBe("");
  });

  it("resets the connections to one backend only", async () => {
    const turns = [await echo("a"), await echo("b")];
    const { forwarder, port } = await forward(() => turns.splice(0, 1));
    const first = dial(port);
    await new Promise((resolve) => first.socket.write("1", () => first.socket.once("data", resolve)));
    const second = dial(port);
    await new Promise((resolve) => second.socket.write("2", () => second.socket.once("data", resolve)));
    forwarder.resetConnections("a");
    await first.received;
    second.socket.write("3");
    second.socket.once("data", () => second.socket.end());
    expect(await second.received).toBe("b:2b:3bye");
  });
});
