import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, it, onTestFinished, vi } from "vitest";
import { openQueue } from "./queue.ts";

it("reconnects to a server that dies just after it has accepted a connection", async () => {
  let connections = 0;
  const server = createServer((socket) => {
    if (++connections === 1) socket.end();
    socket.on("error", () => undefined).resume();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  vi.stubEnv("REDIS_URL", `redis://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const queue = openQueue();
  onTestFinished(() => {
    queue.close();
    server.close();
    vi.unstubAllEnvs();
  });
  await expect.poll(() => [connections, queue.isReady()], { timeout: 10_000 }).toEqual([2, true]);
});
