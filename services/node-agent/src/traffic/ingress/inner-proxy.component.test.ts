/**
 * Goal: the HTTP port of a Service is balanced, queued and counted for each request, and other protocols pass. Method:
 * run a real haproxy in front of two servers. Addresses on loopback stand for cluster IPs, so nothing is translated.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import {
  Agent,
  type IncomingMessage,
  type RequestOptions,
  type ServerResponse,
  createServer,
  request,
} from "node:http";
import { type ServerHttp2Stream, connect as connectHttp2, createServer as createHttp2Server } from "node:http2";
import { type AddressInfo, type Server, type Socket, connect, createServer as createTcpServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import type { Ipv4, Port, Service } from "@trireme/api";
import { ALIAS_OF, HTTP_PORT, LOAD_BALANCING, REQUESTS_PER_POD, planIngresses } from "@trireme/contracts";
import { createCa } from "@trireme/pki";
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import type { Target } from "../proxy/endpoints.ts";
import { httpPortsOf } from "../proxy/http-ports.ts";
import { MAX_QUEUE } from "./balancing.ts";
import { ConfigFiles } from "./config-files.ts";
import { variablesOf } from "./counters.ts";
import { Haproxy } from "./haproxy.ts";
import { innerTargets } from "./inner-proxy.ts";
import { proxyFiles } from "./render.ts";
import { parseRequests } from "./request-lines.ts";
import { assignSlots, serverCommands } from "./slots.ts";

const WAIT = { timeout: 20_000 };
/** A namespace's half of it holds a full queue. */
const CAPACITY = 2400;
/** The example of RFC 6455. */
const HANDSHAKE = { key: "dGhlIHNhbXBsZSBub25jZQ==", accept: "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" };
const dir = mkdtempSync(join(tmpdir(), "inner-"));
const haproxy = new Haproxy(dir);
const servers: Server[] = [];
/** The responses to `/held`, which stay open until a test ends them. */
const held: { readonly pod: string; readonly response: ServerResponse }[] = [];
const pods: Record<string, Target> = {};
let port: Port;
let ingressPort: Port;
let process: ChildProcess;

const HOSTS = {
  web: "127.0.1.1",
  alias: "127.0.1.2",
  even: "127.0.1.3",
  queued: "127.0.1.4",
  grpc: "127.0.1.5",
  raw: "127.0.1.6",
};
const ANNOTATIONS: Readonly<Record<string, object>> = {
  alias: { [ALIAS_OF]: "web" },
  even: { [LOAD_BALANCING]: "even" },
  queued: { [REQUESTS_PER_POD]: "1" },
};

async function listen(server: Server): Promise<Target> {
  servers.push(server);
  // haproxy may reset its connection to a pod when a client leaves, and when it stops.
  server.on("connection", (socket: Socket) => socket.on("error", () => undefined));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { ip: "127.0.0.1" as Ipv4, port: (server.address() as AddressInfo).port as Port };
}

function httpPod(pod: string): Server {
  return createServer(({ headers, url }, response) => {
    if (url === "/held") return void held.push({ pod, response });
    response.writeHead(url === "/broken" ? 500 : 200, { received: JSON.stringify(headers) }).end(pod);
  }).on("upgrade", (_, socket) => {
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n");
    socket.write(`Sec-WebSocket-Accept: ${HANDSHAKE.accept}\r\n\r\n`);
    socket.pipe(socket);
  });
}

function grpcPod(): Server {
  return createHttp2Server().on("stream", (stream: ServerHttp2Stream) => {
    // If haproxy resets the connection, each open stream gets that error too.
    stream.on("error", () => undefined);
    stream.respond({ ":status": 200 }, { waitForTrailers: true });
    stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" })).pipe(stream);
  });
}

function serviceOf([name, clusterIP]: [string, string]): Service {
  const annotations = { [HTTP_PORT]: String(port), ...ANNOTATIONS[name] };
  return {
    metadata: { name, namespace: "n", annotations },
    spec: { clusterIP, selector: { a: "b" }, ports: [{ port }] },
  };
}

beforeAll(async () => {
  pods.a = await listen(httpPod("a"));
  pods.b = await listen(httpPod("b"));
  const endpoints: Record<string, Target[]> = {
    queued: [pods.a],
    grpc: [await listen(grpcPod())],
    raw: [await listen(createTcpServer((socket) => socket.write("hello ") && socket.pipe(socket)))],
  };
  const [inner, http, https] = await Promise.all([1, 2, 3].map(() => listen(createTcpServer())));
  port = inner!.port;
  ingressPort = http!.port;
  const ports = httpPortsOf(Object.entries(HOSTS).map(serviceOf));
  const slots = new Map(
    innerTargets(ports).map(({ backend, name }) => [
      name,
      assignSlots([], endpoints[backend.service.metadata.name] ?? Object.values(pods)),
    ]),
  );
  const { cert, key } = await createCa("test");
  const proxy = {
    address: "127.0.0.1",
    httpPort: http!.port,
    httpsPort: https!.port,
    dir,
    capacity: CAPACITY,
    trust: { "ingress.trusted-proxies": [], "ingress.trusted-proxy-protocol": "x-forwarded" } as const,
    inner: { listener: `0.0.0.0:${port}`, ports },
  };
  const files = proxyFiles(
    planIngresses([], () => undefined),
    slots,
    [{ pem: cert + key, hosts: [] }],
    proxy,
    new Map(),
  );
  await new ConfigFiles(dir).replace(files, (path) => haproxy.check(path));
  for (const server of servers.splice(-3)) server.close();
  process = spawn("haproxy", ["-W", "-f", join(dir, "current/haproxy.cfg")], { stdio: "ignore" });
  await vi.waitFor(async () => expect(await haproxy.structure()).toBe(files.structure), WAIT);
});

afterEach(() => {
  for (const { response } of held.splice(0)) response.end();
});

afterAll(() => {
  process?.kill("SIGTERM");
  for (const server of servers) server.close();
  rmSync(dir, { recursive: true, force: true });
});

async function send(host: string, options: RequestOptions = {}) {
  const sent = request({ host, port, agent: false, ...options }).end();
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  return {
    status: response.statusCode,
    headers: response.headers,
    body: await text(response),
    isReused: sent.reusedSocket,
  };
}

/** Returns the pods that serve six requests of one connection. */
async function podsOf(host: string): Promise<string> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  onTestFinished(() => agent.destroy());
  const answers = [];
  for (let count = 0; count < 6; count++) answers.push(await send(host, { agent, method: "POST" }));
  expect(answers.filter(({ isReused }) => isReused)).toHaveLength(5);
  return answers
    .map(({ body }) => body)
    .toSorted()
    .join("");
}

async function hold(host: string): Promise<string> {
  const count = held.length;
  void send(host, { path: "/held" });
  await expect.poll(() => held.length, WAIT).toBe(count + 1);
  return held.at(-1)!.pod;
}

async function requestsOf(service: string): Promise<number> {
  const { requests } = variablesOf(service);
  return (await haproxy.variables([requests])).get(requests)?.[0] ?? 0;
}

it("spreads the requests of one connection over idle pods, and avoids a busy one", async () => {
  expect(await podsOf(HOSTS.web)).toBe("aaabbb");
  const busy = await hold(HOSTS.web);
  expect(await podsOf(HOSTS.web)).not.toContain(busy);
});

it("takes turns with `even`", async () => {
  await hold(HOSTS.even);
  expect(await podsOf(HOSTS.even)).toBe("aaabbb");
});

it("passes headers as they are, and no header selects another Service", async () => {
  const headers = { host: `${HOSTS.raw}:${port}`, "x-forwarded-for": "192.0.2.1", "x-forwarded-proto": "https" };
  const answer = await send(HOSTS.web, { headers });
  expect(JSON.parse(String(answer.headers.received))).toEqual({ ...headers, connection: "close" });
});

it("closes a connection to any other destination", async () => {
  await expect(send("127.0.0.1", { headers: { host: HOSTS.web } })).rejects.toThrow(/ECONNRESET|hang up|EPIPE/);
});

it("counts and logs the requests to an alias under the name of its Service", async () => {
  const before = await requestsOf("n/web");
  await send(HOSTS.alias, { path: "/broken" });
  await expect.poll(() => requestsOf("n/web"), WAIT).toBeGreaterThan(before);
  await expect
    .poll(async () => parseRequests(await haproxy.requests(), 0), WAIT)
    .toContainEqual(expect.objectContaining({ backend: "n:::web:h1", path: "/broken", hasFailed: true }));
});

it("counts an open request until its client leaves", async () => {
  const openRequests = async () => (await haproxy.openRequests()).get("n:::web:h1");
  const socket = connect(port, HOSTS.web);
  socket.write("GET /held HTTP/1.1\r\nHost: web\r\n\r\n");
  await expect.poll(() => held.length, WAIT).toBe(1);
  await expect.poll(openRequests, WAIT).toBe(1);
  socket.destroy();
  await expect.poll(openRequests, WAIT).toBeUndefined();
});

it("passes a WebSocket", async () => {
  const sent = request({
    host: HOSTS.web,
    port,
    headers: { connection: "Upgrade", upgrade: "websocket", "sec-websocket-key": HANDSHAKE.key },
  });
  const [, socket] = await once(sent.end(), "upgrade");
  socket.write("ping");
  expect(String(await once(socket, "data"))).toBe("ping");
  socket.destroy();
});

it("passes and counts the streams of gRPC, with their trailers", async () => {
  const session = connectHttp2(`http://${HOSTS.grpc}:${port}`);
  onTestFinished(() => session.destroy());
  for (const message of ["one", "two"]) {
    const stream = session.request({ ":method": "POST", te: "trailers" });
    stream.write(message);
    expect(String(await once(stream, "data"))).toBe(message);
    const [trailers] = await once(stream.end(), "trailers");
    expect(trailers["grpc-status"]).toBe("0");
  }
  expect(await requestsOf("n/grpc")).toBe(2);
});

it.each(["*1\r\n$4\r\nPING\r\n", "GET key\r\n", "\0\0\0\b", "\u0016\u0003\u0001"])(
  "passes the bytes %j as a plain connection",
  async (bytes) => {
    expect(await text(connect(port, HOSTS.raw).end(bytes))).toBe(`hello ${bytes}`);
  },
);

it.each(["PRINT", "GET_ALL"])("treats the method %s, which a visitor can choose, as HTTP/1", async (method) => {
  const before = await requestsOf("n/web");
  expect(await send(HOSTS.web, { method })).toMatchObject({ status: 400 });
  await expect.poll(() => requestsOf("n/web"), WAIT).toBe(before + 1);
});

it("connects a client that waits for its server", async () => {
  const socket = connect(port, HOSTS.raw);
  expect(String(await once(socket, "data"))).toBe("hello ");
  socket.destroy();
});

it("queues a bounded number of requests, and gives them to a pod that becomes ready", async () => {
  await hold(HOSTS.queued);
  const answers: ReturnType<typeof send>[] = [];
  while (answers.length < MAX_QUEUE + 20) {
    answers.push(send(HOSTS.queued));
    // A connection that stays silent while this process opens the others would become a plain one.
    await setImmediate();
  }
  expect(await Promise.race(answers)).toMatchObject({ status: 503, body: "too many requests are waiting" });
  const state = (endpoints: Target[]) => new Map([["n:::queued:h1", assignSlots([], endpoints)]]);
  await haproxy.run(serverCommands(state([pods.a!]), state([pods.a!, pods.b!])));
  const served = (await Promise.all(answers)).filter(({ status }) => status === 200);
  expect(new Set(served.map(({ body }) => body))).toEqual(new Set(["b"]));
});

it("counts the streams of HTTP/2 towards the share of their namespace", async () => {
  const sessions = Array.from({ length: CAPACITY / 200 + 1 }, () => connectHttp2(`http://${HOSTS.grpc}:${port}`));
  onTestFinished(() => sessions.forEach((session) => session.destroy()));
  const statuses = [];
  for (const session of sessions) {
    const streams = Array.from({ length: 100 }, () => session.request({ ":method": "POST" }));
    for (const [headers] of await Promise.all(streams.map((one) => once(one, "response"))))
      statuses.push(headers[":status"]);
  }
  expect(new Set(statuses)).toEqual(new Set([200, 503]));
  expect(statuses.filter((status) => status === 200).length).toBeLessThanOrEqual(CAPACITY / 2);
});

it("counts its connections when the frontend of the Ingresses decides whether it is nearly full", async () => {
  await expect.poll(async () => (await haproxy.openRequests()).size, WAIT).toBe(0);
  /** Returns whether the proxy serves a new connection, which stays open. */
  const isServed = (to: Port, host: string, bytes: string): Promise<boolean> => {
    const socket = connect(to, host).on("error", () => undefined);
    onTestFinished(() => void socket.destroy());
    socket.write(bytes);
    return new Promise((resolve) => socket.on("data", () => resolve(true)).on("close", () => resolve(false)));
  };
  /** Opens a percentage of the capacity, and returns the percentage that is served. */
  const open = async (percent: number, ...request: Parameters<typeof isServed>): Promise<number> => {
    const served = [];
    for (let done = 0; done < percent; done++)
      served.push(...(await Promise.all(Array.from({ length: CAPACITY / 100 }, () => isServed(...request)))));
    return (100 * served.filter(Boolean).length) / CAPACITY;
  };
  expect(await open(45, port, HOSTS.raw, "\0")).toBe(45);
  expect(await open(50, ingressPort, "127.0.0.1", "GET / HTTP/1.1\r\nHost: a\r\n\r\n")).toBeCloseTo(40, -1);
});
