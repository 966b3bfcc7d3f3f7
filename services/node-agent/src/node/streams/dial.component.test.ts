import { once } from "node:events";
import { type AddressInfo, type Server as TcpServer, type Socket, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { Server, ServerCredentials, credentials, status } from "@grpc/grpc-js";
import { type DialResponse, NodeServiceClient, NodeServiceService } from "@trireme/proto/trireme/node/v1/node";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { RuntimePod } from "../../model/facts.ts";
import { type DialCall, type DialedPods, serveDial } from "./dial.ts";

// Goal: an apiserver can dial a pod, but not the node's own addresses. Method: a real gRPC call and a TCP server.

const EMPTY = Buffer.alloc(0);

const SANDBOXES: Readonly<Record<string, object>> = {
  current: { ready: true, ip: "127.0.0.1" },
  "host-network": { ready: true, ip: "" },
  moved: { ready: true, ip: "127.0.0.2" },
  stopped: { ready: false, ip: "" },
};
const pods: DialedPods = {
  get: () => undefined,
  readPod: async (uid) => (uid in SANDBOXES ? ({ sandboxes: [SANDBOXES[uid]] } as unknown as RuntimePod) : undefined),
};

let target: TcpServer;
let play: (socket: Socket) => void = () => undefined;
let server: Server;
let client: NodeServiceClient;
let isLoopbackAllowed = true;

beforeAll(async () => {
  target = createServer({ allowHalfOpen: true }, (socket) => play(socket.on("error", () => undefined)));
  target.listen(0, "127.0.0.1");
  await once(target, "listening");
  server = new Server();
  server.addService(NodeServiceService, {
    logs: () => undefined,
    tunnel: () => undefined,
    dial: (call: DialCall) =>
      void (isLoopbackAllowed ? serveDial(call, pods, () => undefined) : serveDial(call, pods)).catch((error: Error) =>
        call.emit("error", { code: status.INVALID_ARGUMENT, details: error.message }),
      ),
  });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  client = new NodeServiceClient(`127.0.0.1:${port}`, credentials.createInsecure());
});
afterAll(() => {
  client.close();
  server.forceShutdown();
  target.close();
});

function dial(address = "127.0.0.1", port = (target.address() as AddressInfo).port, podUid = "") {
  const call = client.dial();
  const received: DialResponse[] = [];
  call.on("data", (response: DialResponse) => received.push(response));
  const closed = new Promise<string>((resolve) => {
    call.on("status", ({ code, details }) => resolve(code === status.OK ? "ok" : details));
  });
  call.on("error", () => undefined);
  call.write({ open: { address, port, podUid }, data: EMPTY });
  return { call, received, closed };
}

it("forwards data after either side has ended", async () => {
  play = (socket) => {
    let bytes = 0;
    socket.end("first");
    socket.on("data", (data) => (bytes += data.length));
    socket.on("end", () => (total = bytes));
  };
  let total = 0;
  const { call, received, closed } = dial();
  while (received.at(-1)?.end !== true) await once(call, "data");
  for (let i = 0; i < 64; i++) call.write({ data: Buffer.alloc(65_536) });
  call.end();
  expect(await closed).toBe("ok");
  expect(total).toBe(64 * 65_536);
  expect(received[0]!.opened).toEqual({ errorCode: "" });
  expect(Buffer.concat(received.map(({ data }) => data)).toString()).toBe("first");
});

it("stops reading from the pod while the apiserver does not read", async () => {
  let written = 0;
  play = (socket) => {
    const more = (): void => {
      while (written < 4096 && socket.write(Buffer.alloc(65_536))) written += 1;
    };
    socket.on("drain", more);
    more();
  };
  const { call, closed } = dial();
  call.once("data", () => call.pause());
  let before = -1;
  while (before !== written || written === 0) {
    before = written;
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  expect(written).toBeLessThan(512);
  call.cancel();
  await closed;
});

it("closes the connection when the apiserver disconnects, and reports a reset", async () => {
  const closed = new Promise((resolve) => {
    play = (socket) =>
      socket
        .resume()
        .on("close", resolve)
        .on("end", () => socket.end());
  });
  const { call } = dial();
  await once(call, "data");
  call.cancel();
  await closed;
  play = (socket) => socket.once("data", () => socket.resetAndDestroy());
  const reset = dial();
  reset.call.write({ data: Buffer.from("x") });
  expect(await reset.closed).toBe("ECONNRESET");
});

it("reports why it cannot connect", async () => {
  const refused = dial("127.0.0.1", 1);
  expect(await refused.closed).toBe("ok");
  expect(refused.received.map(({ opened }) => opened)).toEqual([{ errorCode: "ECONNREFUSED" }]);
});

it.each([
  ["current", ""],
  ["host-network", ""],
  ["moved", "EHOSTUNREACH"],
  ["stopped", "EHOSTUNREACH"],
  ["unknown", "EHOSTUNREACH"],
])("connects only while the pod has the address: %s", async (uid, errorCode) => {
  play = (socket) => socket.resume().end();
  const { call, closed, received } = dial(undefined, undefined, uid);
  await once(call, "data");
  call.end();
  expect([await closed, received[0]!.opened]).toEqual(["ok", { errorCode }]);
});

it("connects to no address that only the machine reaches", async () => {
  isLoopbackAllowed = false;
  for (const address of ["127.0.0.1", "169.254.169.254", "0.0.0.0", "224.0.0.1"]) {
    expect(await dial(address).closed).toContain(`address not allowed: ${address}`);
  }
  for (const address of ["localhost", "::1", "010.0.0.1", ""]) {
    expect(await dial(address).closed).toContain("is not an IPv4 address");
  }
  const own = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .find((one) => one.family === "IPv4" && !one.internal);
  if (own !== undefined) expect(await dial(own.address, 10_251).closed).toContain("reserved for the cluster");
  isLoopbackAllowed = true;
});
