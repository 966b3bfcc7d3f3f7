/** Goal: the stop signal waits for open requests, and not for idle connections. Method: real sockets and `ss`. */
import { once } from "node:events";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import type { Pod } from "@trireme/api";
import { sleep, systemClock } from "@trireme/base";
import { WARM_UP_SECONDS, scopeLabels } from "@trireme/contracts";
import { expect, it, onTestFinished } from "vitest";
import { MAX_REQUEST_WAIT_MS, awaitOpenRequests, isOpenRequest, requestWaitMs } from "./open-requests.ts";

/** Longer than the timeout of a test, which thus fails if a wait reaches it. */
const NEVER_MS = 600_000;
/** Exceeds a tick of the kernel's clock. */
const TICK_MS = 30;

/** Returns both ends of a connection, and the wait for the requests of its server. */
async function open(localAddress = "127.0.0.2") {
  const listener = createServer();
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const { port } = listener.address() as AddressInfo;
  const client = connect({ host: "127.0.0.1", port, localAddress });
  const [server] = (await once(listener, "connection")) as [Socket];
  onTestFinished(() => {
    for (const socket of [client, server]) socket.on("error", () => undefined).destroy();
    listener.close();
  });
  const wait = (timeoutMs = NEVER_MS) => awaitOpenRequests({ pid: process.pid, ports: [port] }, timeoutMs, systemClock);
  return { client, server, wait };
}

async function send(from: Socket, to: Socket): Promise<void> {
  from.write("x");
  await once(to, "data");
  await sleep(TICK_MS);
}

const isPending = (wait: Promise<void>): Promise<boolean> =>
  Promise.race([wait.then(() => false), sleep(1000).then(() => true)]);

it("waits for the response to each request of a connection, and not while it is idle", async () => {
  const { client, server, wait } = await open();
  await wait();
  for (let request = 0; request < 2; request++) {
    await send(client, server);
    const waiting = wait();
    expect(await isPending(waiting)).toBe(true);
    await send(server, client);
    await waiting;
  }
  await wait();
});

it("does not wait for the next request of a busy connection", async () => {
  const { client, server, wait } = await open();
  await send(client, server);
  const waiting = wait();
  await sleep(500);
  await send(server, client);
  await send(client, server);
  await waiting;
});

it("waits while a client downloads, but only until the timeout", async () => {
  const { client, server, wait } = await open();
  server.write(Buffer.alloc(32 * 2 ** 20));
  const waiting = wait();
  expect(await isPending(waiting)).toBe(true);
  await wait(100);
  client.resume();
  await waiting;
});

it("does not wait for a connection inside the pod", async () => {
  const { client, server, wait } = await open("127.0.0.1");
  await send(client, server);
  await wait();
});

it.each([
  [MAX_REQUEST_WAIT_MS - 1, true],
  [MAX_REQUEST_WAIT_MS, false],
])("counts a request that is %i ms old as open: %s", (age, isOpen) => {
  const line = `0 0 [::ffff:10.244.0.2]:80 [::ffff:10.244.1.2]:40000 cubic data_segs_in:1 lastsnd:${age} lastrcv:${age}`;
  expect(isOpenRequest(line, [80], 0)).toBe(isOpen);
});

it.each<[string, object, object, number, number]>([
  ["a short grace period", {}, {}, 3, 3000],
  ["a long grace period", {}, {}, 120, MAX_REQUEST_WAIT_MS],
  ["a manifest", { annotations: {} }, {}, 10, 0],
  ["the network of the node", {}, { hostNetwork: true }, 10, 0],
  ["a well-known database", {}, { containers: [{ image: "redis:8" }] }, 10, 0],
  ["a database with standbys", { labels: scopeLabels("db-g1") }, {}, 10, 0],
])("limits the wait for %s", (_, metadata, spec, graceSeconds, waitMs) => {
  const pod = {
    metadata: { name: "web", annotations: { [WARM_UP_SECONDS]: "6" }, ...metadata },
    spec: { containers: [{ image: "web:1" }], ...spec },
  };
  expect(requestWaitMs(pod as unknown as Pod, graceSeconds)).toBe(waitMs);
});
