import { ManualClock } from "@trireme/base";
import { type KeyPair, createCa, issue } from "@trireme/pki";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createSecureServer } from "node:http2";
import { type AddressInfo, type Socket, connect, createServer as createTcpServer } from "node:net";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import { startTickingClock } from "@trireme/fixtures";
import { afterEach, beforeAll, describe, expect, it, vi } from "vitest";
import {
  type ApiClient,
  type ApiObject,
  type ClientOptions,
  type ClientTiming,
  type ResourceClient,
  createApiClient,
} from "./index.ts";

/** An apiserver behind a proxy that the test can block, without resetting connections. */
interface FakeServer {
  readonly address: string;
  handle: (req: IncomingMessage, res: ServerResponse, body: string) => void;
  readonly seen: string[];
  cut(): void;
  heal(): void;
  stop(): void;
}

const PODS = { group: "", version: "v1", resource: "pods", namespaced: true };
const DEPLOYMENTS = { group: "apps", version: "v1", resource: "deployments", namespaced: true };
const NODES = { group: "", version: "v1", resource: "nodes", namespaced: false };

/** Host of the servers that stop and start again. On 127.0.0.1, any other socket could take their port meanwhile. */
const RESERVED_HOST = "127.1.9.1";

const clock = startTickingClock();

// Short timeouts, so that the client detects a blocked server within a second.
const TIMING: Partial<ClientTiming> = {
  connectMs: 800,
  requestMs: 3000,
  silenceMs: 60,
  probeMs: 400,
  recheckMs: 30,
  retryMs: 20,
};

let tls: { ca: string; server: KeyPair; node: KeyPair; client: KeyPair };
const cleanups: (() => void)[] = [];

beforeAll(async () => {
  const ca = await createCa("test CA");
  tls = {
    ca: ca.cert,
    server: await issue({ ca, cn: "api", sans: ["127.0.0.1", RESERVED_HOST], server: true }),
    node: await issue({ ca, cn: "system:node:node1", sans: ["127.0.0.1"], server: true }),
    client: await issue({ ca, cn: "tester", client: true }),
  };
});

afterEach(() => {
  for (const cleanup of cleanups.splice(0).toReversed()) cleanup();
});

function json(res: ServerResponse, status: number, body: unknown): void {
  res.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
}

async function startServer(address = "127.0.0.1:0", pair = tls.server): Promise<FakeServer> {
  const seen: string[] = [];
  const options = { ...pair, ca: tls.ca, requestCert: true, rejectUnauthorized: true, allowHTTP1: true };
  const inner = createSecureServer(options).on("request", (req: IncomingMessage, res: ServerResponse) => {
    const user = (req.socket as TLSSocket).getPeerCertificate().subject.CN;
    const chunks: Buffer[] = [];
    req.on("data", (chunk: Buffer) => chunks.push(chunk));
    req.on("end", () => {
      if (req.url === "/livez" || req.url === "/readyz") return json(res, 200, {});
      seen.push(`${String(user)} ${String(req.method)} ${String(req.url)}`);
      fake.handle(req, res, Buffer.concat(chunks).toString());
    });
  });
  await new Promise<void>((resolve) => inner.listen(0, "127.0.0.1", resolve));
  const innerPort = (inner.address() as AddressInfo).port;
  let isCut = false;
  const sockets = new Set<Socket>();
  const outer = createTcpServer((socket) => {
    const upstream = connect(innerPort, "127.0.0.1");
    for (const [from, to] of [
      [socket, upstream],
      [upstream, socket],
    ] as const) {
      sockets.add(from);
      from.on("data", (data) => isCut || to.write(data));
      from.on("error", () => to.destroy());
      from.on("close", () => {
        sockets.delete(from);
        if (!isCut) to.destroy();
      });
    }
  });
  const [host, port] = address.split(":");
  await once(outer.listen(Number(port), host), "listening");
  const fake: FakeServer = {
    address: `${host}:${(outer.address() as AddressInfo).port}`,
    handle: (_, res) => json(res, 200, { metadata: { name: fake.address } }),
    seen,
    cut: () => {
      isCut = true;
    },
    heal: () => {
      isCut = false;
    },
    stop() {
      outer.close();
      inner.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  cleanups.push(() => fake.stop());
  return fake;
}

function clientOf(servers: readonly string[], extra: Partial<ClientOptions> = {}): ApiClient {
  const client = createApiClient({
    servers,
    ca: tls.ca,
    ...tls.client,
    userAgent: "test",
    timing: TIMING,
    clock,
    ...extra,
  });
  cleanups.push(() => client.close());
  return client;
}

const clientsWith =
  (common: Partial<ClientOptions>): typeof clientOf =>
  (servers, extra) =>
    clientOf(servers, { ...common, ...extra });

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 2));
}

/** Returns an address that refuses connections. */
async function refusing(): Promise<string> {
  const server = await startServer(`${RESERVED_HOST}:0`);
  server.stop();
  return server.address;
}

describe("requests", () => {
  it("wait while maxWrites are in flight, unless they are reads, and keep their fence", async () => {
    const server = await startServer();
    const held: ServerResponse[] = [];
    server.handle = (req, res) => (req.method === "GET" ? json(res, 200, {}) : void held.push(res));
    let fence: string | undefined = "scheduler=7";
    const pods = clientOf([server.address], { maxWrites: 1, batches: true, fence: () => fence }).resource(PODS, "ns");
    const writes = [pods.delete("a"), pods.create({ metadata: { name: "b" } }), pods.delete("c")];
    fence = undefined;
    for (const write of writes) {
      await until(() => held.length > 0);
      await pods.get("a");
      expect(held.map(({ req }) => req.headers["trireme-fence"])).toEqual(["scheduler=7"]);
      json(held.pop()!, 200, {});
      await write;
    }
  });

  it("have the path, method, content type, user agent and fence that the API expects", async () => {
    const server = await startServer();
    const bodies: string[] = [];
    server.handle = (req, res, body) => {
      const fence = req.headers["trireme-fence"];
      bodies.push(`${String(req.headers["content-type"])} ${fence === undefined ? "-" : String(fence)} ${body}`);
      json(res, 200, { metadata: { name: "x" } });
    };
    const client = clientOf([server.address], { fence: () => "scheduler=7" });
    const object: ApiObject = { metadata: { name: "a", namespace: "ns" } };
    await client.resource(PODS, "ns").get("a");
    await client.resource(PODS).get("ns/a");
    await client.resource(DEPLOYMENTS).update(object);
    await client.resource(DEPLOYMENTS).updateStatus(object);
    await client.resource(NODES).patch("n", { type: "merge", body: { a: 1 }, fieldManager: "me" });
    await client.resource(PODS, "ns").delete("a", { gracePeriodSeconds: 0, preconditions: { uid: "u" } });
    await client.resource(PODS, "ns").subresource("POST", "a", "binding", { target: { name: "n" } });
    expect(server.seen).toEqual([
      "tester GET /api/v1/namespaces/ns/pods/a",
      "tester GET /api/v1/namespaces/ns/pods/a",
      "tester PUT /apis/apps/v1/namespaces/ns/deployments/a",
      "tester PUT /apis/apps/v1/namespaces/ns/deployments/a/status",
      "tester PATCH /api/v1/nodes/n?fieldManager=me",
      "tester DELETE /api/v1/namespaces/ns/pods/a",
      "tester POST /api/v1/namespaces/ns/pods/a/binding",
    ]);
    expect(bodies[0]).toBe("undefined - ");
    expect(bodies[4]).toBe('application/merge-patch+json scheduler=7 {"a":1}');
    expect(bodies[5]).toContain('"gracePeriodSeconds":0,"preconditions":{"uid":"u"}');
  });

  it("set the kind of listed items and the revision of the list", async () => {
    const server = await startServer();
    server.handle = (_, res) =>
      json(res, 200, {
        kind: "PodList",
        apiVersion: "v1",
        metadata: { resourceVersion: "42" },
        items: [{ metadata: { name: "a" } }],
      });
    const list = await clientOf([server.address]).resource(PODS).list({ fieldSelector: "spec.nodeName=n1" });
    expect(list).toEqual({
      resourceVersion: "42",
      items: [{ kind: "Pod", apiVersion: "v1", metadata: { name: "a" } }],
    });
    expect(server.seen).toEqual(["tester GET /api/v1/pods?fieldSelector=spec.nodeName%3Dn1"]);
  });

  it("convert a Status to an error with its reason, details and causes", async () => {
    const server = await startServer();
    server.handle = (_, res) =>
      json(res, 422, {
        kind: "Status",
        reason: "Invalid",
        message: "bad",
        code: 422,
        details: { name: "a", causes: [{ reason: "FieldValueInvalid", message: "m", field: "spec.replicas" }] },
      });
    await expect(clientOf([server.address]).resource(PODS, "ns").create({ metadata: {} })).rejects.toMatchObject({
      code: "Invalid",
      message: "bad",
      details: { name: "a", causes: [{ field: "spec.replicas", message: "m", reason: "FieldValueInvalid" }] },
    });
    server.handle = (_, res) => void res.writeHead(409).end("<html>");
    await expect(clientOf([server.address]).resource(PODS, "ns").get("a")).rejects.toMatchObject({ code: "Conflict" });
  });

  it("reuse a connection", async () => {
    const server = await startServer();
    const ports = new Set<number | undefined>();
    server.handle = (req, res) => {
      ports.add(req.socket.remotePort);
      json(res, 200, { metadata: {} });
    };
    const pods = clientOf([server.address]).resource(PODS, "ns");
    for (let i = 0; i < 5; i++) await pods.get("a");
    expect(ports.size).toBe(1);
  });
});

it("resumes TLS sessions, with the same user", async () => {
  const server = await startServer();
  const reused: boolean[] = [];
  server.handle = (req, res) => {
    reused.push((req.socket as TLSSocket).isSessionReused());
    res.writeHead(200).end();
  };
  const pods = clientOf([server.address]).resource(PODS, "ns");
  for (let i = 0; i < 3; i++) await pods.watch({ resourceVersion: "1" }, () => {});
  expect(reused).toEqual([false, true, true]);
  expect(new Set(server.seen.map((line) => line.split(" ")[0])).size).toBe(1);
  expect(server.seen[0]).not.toContain("undefined");
});

describe("HTTP/2", () => {
  it("shares connections among watches, and opens another before the server's limit of streams", async () => {
    const server = await startServer();
    const ports: (number | undefined)[] = [];
    server.handle = (req, res) => {
      ports.push(req.socket.remotePort);
      res.writeHead(200).write("\n");
    };
    const timing = { silenceMs: 60_000, connectMs: 60_000, requestMs: 60_000 };
    const pods = clientOf([server.address], { http2: true, timing }).resource(PODS);
    const stop = new AbortController();
    const watch = () => pods.watch({ resourceVersion: "1", signal: AbortSignal.any([stop.signal]) }, () => {});
    const watches = Array.from({ length: 300 }, watch);
    await until(() => ports.length === watches.length);
    stop.abort();
    await Promise.all(watches);
    expect(new Set(ports).size).toBe(2);
  });

  it("reports a response that a lost connection has truncated", async () => {
    const server = await startServer();
    server.handle = (_, res) => void res.writeHead(200).write("\n");
    const onOpen = (): void => server.stop();
    const watch = clientOf([server.address], { http2: true })
      .resource(PODS)
      .watch({ resourceVersion: "1", onOpen }, () => {});
    await expect(watch).rejects.toMatchObject({ code: "ServiceUnavailable" });
  });

  it("reads a response that is larger than the flow control windows", async () => {
    const server = await startServer();
    server.handle = (_, res) => void res.writeHead(200).end(Buffer.alloc(6_000_000));
    const client = clientOf([server.address], { http2: true, timing: { silenceMs: 60_000, requestMs: 60_000 } });
    expect((await client.raw("GET", "/large")).body.length).toBe(6_000_000);
  });
});

it.each([{}, { http2: true }] as const)(
  "uses a renewed certificate and completes requests in flight, with %j",
  async (protocol) => {
    const ca = await createCa("renewing CA");
    const pair = await issue({ ca, cn: "api", sans: ["127.0.0.1"], server: true });
    const users: string[] = [];
    let finish = (): void => {};
    const options = { ...pair, ca: ca.cert, requestCert: true, rejectUnauthorized: true, allowHTTP1: true };
    const server = createSecureServer(options).on("request", (req: IncomingMessage, res: ServerResponse) => {
      // On a busy machine the client may probe the server's health.
      if (!req.url!.startsWith("/api/")) return json(res, 200, {});
      users.push(String((req.socket as TLSSocket).getPeerCertificate().subject.CN));
      if (users.length === 2) finish = () => json(res, 200, { metadata: { name: "slow" } });
      else json(res, 200, { metadata: {} });
    });
    await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
    cleanups.push(() => server.close());
    let identity = { ca: ca.cert, ...(await issue({ ca, cn: "before", client: true })) };
    const live = {
      get ca() {
        return identity.ca;
      },
      get cert() {
        return identity.cert;
      },
      get key() {
        return identity.key;
      },
    };
    const servers = [`127.0.0.1:${(server.address() as AddressInfo).port}`];
    const client = createApiClient({ servers, tls: live, userAgent: "test", timing: TIMING, clock, ...protocol });
    cleanups.push(() => client.close());
    const pods = client.resource(PODS, "ns");
    await pods.get("a");
    const slow = pods.get("slow");
    await until(() => users.length === 2);
    identity = { ca: ca.cert, ...(await issue({ ca, cn: "after", client: true })) };
    await pods.get("b");
    await pods.get("c");
    finish();
    expect(await slow).toMatchObject({ metadata: { name: "slow" } });
    await pods.get("d");
    expect(users).toEqual(["before", "before", "after", "after", "after"]);
  },
);

describe.each([{}, { http2: true }] as const)("failover with %j", (protocol) => {
  const clientOf = clientsWith(protocol);

  it("skips servers that refuse connections, and returns to the first one when it is ready", async () => {
    const first = await refusing();
    const second = await startServer();
    const client = clientOf([first, second.address]);
    await client.resource(PODS, "ns").create({ metadata: { name: "a" } });
    expect([client.currentServer, second.seen.length]).toEqual([second.address, 1]);
    await startServer(first);
    await until(() => client.currentServer === first);
  });

  it("retries reads on another server after a 503, but not writes", async () => {
    const a = await startServer();
    const b = await startServer();
    a.handle = (_, res) => json(res, 503, { kind: "Status", reason: "ServiceUnavailable", message: "no quorum" });
    const pods = clientOf([a.address, b.address], { timing: { ...TIMING, recheckMs: 60_000 } }).resource(PODS, "ns");
    await expect(pods.create({ metadata: { name: "x" } })).rejects.toMatchObject({ code: "ServiceUnavailable" });
    expect(await pods.get("x")).toMatchObject({ metadata: { name: b.address } });
    // The client now prefers the server that responded.
    await pods.create({ metadata: { name: "y" } });
    expect(b.seen).toEqual(["tester GET /api/v1/namespaces/ns/pods/x", "tester POST /api/v1/namespaces/ns/pods"]);
  });

  it.each(["closes", "stalls"])("fails a read whose 503 response %s while another server is tried", async (fault) => {
    const a = await startServer();
    const b = await startServer();
    a.handle = (_, res) => res.writeHead(503).write("{");
    b.handle = (req) => {
      if (fault === "closes") a.stop();
      setTimeout(() => req.socket.destroy(), 100);
    };
    const read = clientOf([a.address, b.address]).resource(PODS, "ns").get("x");
    await expect(read).rejects.toMatchObject({ code: expect.stringMatching(/^(ServiceUnavailable|Timeout)$/) });
  });

  it("retries a read after a lost connection, and reports Unknown for a write", async () => {
    const a = await startServer();
    const b = await startServer();
    a.handle = (req) => req.socket.destroy();
    const pods = clientOf([a.address, b.address]).resource(PODS, "ns");
    expect(await pods.get("x")).toMatchObject({ metadata: { name: b.address } });
    const again = clientOf([a.address, b.address]).resource(PODS, "ns");
    await expect(again.create({ metadata: { name: "x" } })).rejects.toMatchObject({ code: "Unknown" });
    expect(b.seen).toEqual(["tester GET /api/v1/namespaces/ns/pods/x"]);
  });

  it("retries reads and writes that no server received", async () => {
    const address = await refusing();
    const client = clientOf([address], { timing: { ...TIMING, retryMs: 500 } });
    const write = client.resource(PODS, "ns").create({ metadata: { name: "x" } });
    const server = await startServer(address);
    expect(await write).toMatchObject({ metadata: { name: address } });
    expect(server.seen).toHaveLength(1);
  });

  it("reports all servers if none responds", async () => {
    const a = await refusing();
    const b = await refusing();
    const failure = clientOf([a, b]).resource(PODS, "ns").get("x");
    await expect(failure).rejects.toMatchObject({ code: "ServiceUnavailable" });
    await expect(failure).rejects.toThrow(new RegExp(`${a}.*${b}`));
  });

  it("keeps the process alive until a call completes, also between retries", () => {
    const client = JSON.stringify(join(import.meta.dirname, "index.ts"));
    const options = JSON.stringify({ servers: ["127.0.0.1:1"], ca: "", cert: "", key: "", userAgent: "x" });
    const script = `import { createApiClient } from ${client};
      await createApiClient(${options}).raw("GET", "/livez").catch((error) => console.log(error.code));`;
    const { status, stdout } = spawnSync(process.execPath, ["--input-type=module-typescript", "-e", script]);
    expect([String(stdout), status]).toEqual(["ServiceUnavailable\n", 0]);
  });

  it("detects an unreachable server: retries reads, reports Unknown for writes, ends watches", async () => {
    const a = await startServer();
    const b = await startServer();
    let open = 0;
    a.handle = (req, res) => {
      if (req.url?.includes("watch=true") !== true) return json(res, 200, { metadata: { name: a.address } });
      open += 1;
      res.writeHead(200).write("\n");
    };
    const client = clientOf([a.address, b.address]);
    const pods = client.resource(PODS, "ns");
    const watch = pods.watch({ resourceVersion: "1" }, () => {});
    const failed = expect(watch).rejects.toMatchObject({ code: "ServiceUnavailable" });
    await pods.create({ metadata: { name: "w" } });
    await until(() => open === 1);
    a.cut();
    const write = expect(pods.create({ metadata: { name: "x" } })).rejects.toMatchObject({ code: "Unknown" });
    expect(await pods.get("x")).toMatchObject({ metadata: { name: b.address } });
    await Promise.all([write, failed]);
    // The server cannot have received any of this request, so even a write is retried.
    expect(await pods.create({ metadata: { name: "y" } })).toMatchObject({ metadata: { name: b.address } });
    a.heal();
    await until(() => client.currentServer === a.address);
  });

  it("does not poll while a probe is in flight", async () => {
    const server = await startServer();
    server.handle = () => {};
    const manual = new ManualClock();
    const client = clientOf([server.address], { clock: manual });
    const pods = client.resource(PODS, "ns");
    const first = pods.get("a");
    await until(() => server.seen.length === 1);
    server.cut();
    manual.advance(TIMING.silenceMs!);
    const after = vi.spyOn(manual, "after");
    const ended = Promise.allSettled([first, pods.get("b")]);
    await new Promise(setImmediate);
    expect(after.mock.calls.map(([ms]) => ms)).not.toContain(0);
    client.close();
    await ended;
  });

  it("waits for a slow but live server until the deadline, then prefers another", async () => {
    const a = await startServer();
    const b = await startServer();
    a.handle = () => {};
    const timing = { ...TIMING, probeMs: 2000, requestMs: 600, recheckMs: 10_000 };
    const pods = (): ResourceClient<ApiObject> => clientOf([a.address, b.address], { timing }).resource(PODS, "ns");
    const slow = pods();
    await expect(slow.get("x")).rejects.toMatchObject({ code: "Timeout" });
    expect([a.seen.length, b.seen.length]).toEqual([1, 0]);
    expect(await slow.get("x")).toMatchObject({ metadata: { name: b.address } });
    await expect(pods().create({ metadata: {} })).rejects.toMatchObject({ code: "Unknown" });
  });

  it("starts a few handshakes with a server that does not complete them, and all requests continue on another", async () => {
    let accepted = 0;
    const silent = createTcpServer((socket) => {
      accepted += 1;
      socket.on("error", () => undefined);
    });
    await new Promise<void>((resolve) => void silent.listen(0, "127.0.0.1", resolve));
    cleanups.push(() => silent.close());
    const server = await startServer();
    const first = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
    const timing = { ...TIMING, recheckMs: 10_000 };
    const pods = clientOf([first, server.address], { timing }).resource(PODS, "ns");
    const results = await Promise.all(Array.from({ length: 50 }, () => pods.get("x")));
    expect(new Set(results.map(({ metadata }) => metadata.name))).toEqual(new Set([server.address]));
    // Allow slack: another connection attempt can start when the first attempt fails.
    expect(accepted).toBeLessThan(20);
  });

  it("waits longer with each attempt for a server whose handshakes are slow", async () => {
    const server = await startServer();
    const slow = createTcpServer((socket) => {
      const upstream = connect(Number(server.address.split(":")[1]), "127.0.0.1");
      for (const one of [socket, upstream]) one.on("error", () => undefined).on("close", () => upstream.destroy());
      upstream.on("data", (data) => socket.write(data));
      socket.on("data", (data) => setTimeout(() => upstream.write(data), 250));
    });
    await new Promise<void>((resolve) => void slow.listen(0, "127.0.0.1", resolve));
    cleanups.push(() => slow.close());
    const timing = { ...TIMING, connectMs: 100, requestMs: 20_000 };
    const pods = clientOf([`127.0.0.1:${(slow.address() as AddressInfo).port}`], { timing }).resource(PODS, "ns");
    expect(await pods.get("x")).toMatchObject({ metadata: { name: server.address } });
  });

  it("rejects a server with a certificate of another CA", async () => {
    const server = await startServer();
    const other = await createCa("other");
    const client = clientOf([server.address], { ca: other.cert });
    await expect(client.resource(PODS, "ns").get("x")).rejects.toMatchObject({ code: "ServiceUnavailable" });
    expect(server.seen).toEqual([]);
  });

  it("verifies the certificate against a server name that is an IP address", async () => {
    const server = await startServer();
    const get = (serverName: string) => clientOf([server.address], { serverName }).resource(PODS, "ns").get("x");
    await expect(get("192.0.2.1")).rejects.toThrow("192.0.2.1 is not in the cert's list");
    expect(server.seen).toEqual([]);
    expect(await get("127.0.0.1")).toMatchObject({ metadata: { name: server.address } });
  });

  it("names an untrusted certificate if only the probes have seen it", async () => {
    const server = await startServer();
    let accepted = 0;
    const busy = createTcpServer((socket) => {
      socket.on("error", () => undefined);
      // Each attempt is followed by two probes.
      if (accepted++ % 3 === 0) return;
      const upstream = connect(Number(server.address.split(":")[1]), "127.0.0.1").on("error", () => undefined);
      socket.pipe(upstream).pipe(socket);
    });
    await once(busy.listen(0, "127.0.0.1"), "listening");
    cleanups.push(() => busy.close());
    const timing = { ...TIMING, connectMs: 10_000, probeMs: 10_000, requestMs: 20_000 };
    const { cert: ca } = await createCa("other");
    const client = clientOf([`127.0.0.1:${(busy.address() as AddressInfo).port}`], { ca, timing });
    await expect(client.resource(PODS, "ns").get("x")).rejects.toThrow(/self-signed cert|unable to verify/);
  });

  it("rejects a node's certificate, even if the API's CA signed it", async () => {
    const server = await startServer(undefined, tls.node);
    const pods = clientOf([server.address]).resource(PODS, "ns");
    await expect(pods.get("x")).rejects.toThrow('the certificate belongs to "system:node:node1"');
    expect(server.seen).toEqual([]);
  });
});

describe.each([{}, { http2: true }] as const)("watch with %j", (protocol) => {
  const clientOf = clientsWith(protocol);
  const event = (type: string, name: string): string => JSON.stringify({ type, object: { metadata: { name } } });

  it("parses events across chunk boundaries until the server ends the watch", async () => {
    const server = await startServer();
    const bytes = Buffer.from(`${event("ADDED", "ä")}\n${event("MODIFIED", "b")}\n\n${event("BOOKMARK", "c")}\n`);
    server.handle = (_, res) => {
      res.writeHead(200);
      const sendFrom = (i: number): void => {
        if (i >= bytes.length) return void res.end();
        res.write(bytes.subarray(i, i + 7), () => sendFrom(i + 7));
      };
      sendFrom(0);
    };
    const seen: string[] = [];
    await clientOf([server.address])
      .resource(PODS)
      .watch({ resourceVersion: "5" }, (e) => seen.push(`${e.type} ${String(e.object.metadata.name)}`));
    expect(seen).toEqual(["ADDED ä", "MODIFIED b", "BOOKMARK c"]);
    expect(server.seen).toEqual(["tester GET /api/v1/pods?watch=true&resourceVersion=5&allowWatchBookmarks=true"]);
  });

  it("fails with Expired if the revision is too old", async () => {
    const server = await startServer();
    const status = { kind: "Status", code: 410, reason: "Expired", message: "too old" };
    const pods = clientOf([server.address]).resource(PODS);
    server.handle = (_, res) => void res.writeHead(200).end(`${JSON.stringify({ type: "ERROR", object: status })}\n`);
    await expect(pods.watch({ resourceVersion: "5" }, () => {})).rejects.toMatchObject({ code: "Expired" });
    server.handle = (_, res) => json(res, 410, status);
    await expect(pods.watch({ resourceVersion: "5" }, () => {})).rejects.toMatchObject({ code: "Expired" });
  });

  it("resolves when its signal aborts, and rejects with an error of the listener", async () => {
    const server = await startServer();
    server.handle = (_, res) => void res.writeHead(200).write(`${event("ADDED", "a")}\n`);
    const pods = clientOf([server.address]).resource(PODS);
    await pods.watch({ resourceVersion: "5", signal: AbortSignal.abort() }, () => {});
    const controller = new AbortController();
    let opened = false;
    const onOpen = (): void => {
      opened = true;
    };
    await pods.watch({ resourceVersion: "5", signal: controller.signal, onOpen }, () => controller.abort());
    expect(opened).toBe(true);
    const fail = pods.watch({ resourceVersion: "5" }, () => {
      throw new Error("mine");
    });
    await expect(fail).rejects.toThrow("mine");
  });

  it("times out if a live server sends nothing", async () => {
    const server = await startServer();
    server.handle = (_, res) => res.writeHead(200).write("\n");
    const client = clientOf([server.address], { timing: { ...TIMING, watchSilenceMs: 50 } });
    const watch = client.resource(PODS).watch({ resourceVersion: "5" }, () => {});
    await expect(watch).rejects.toMatchObject({ code: "ServiceUnavailable" });
  });
});
