/** Goal: the counts of requests, errors and time are true. Method: a real haproxy in front of a server with faults. */
import { type ChildProcess, spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type IncomingMessage, createServer, request } from "node:http";
import { connect } from "node:http2";
import { type AddressInfo, connect as connectTcp } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Ingress, Ipv4, Pod, Port, Service } from "@trireme/api";
import { ManualClock, sleepOn, systemClock } from "@trireme/base";
import { NGINX_PREFIX, planIngresses } from "@trireme/contracts";
import { createCa } from "@trireme/pki";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { ConfigFiles } from "./config-files.ts";
import type { Counts } from "./counters.ts";
import { Haproxy } from "./haproxy.ts";
import { CONFIG_FILE, type ProxyFiles, proxyFiles } from "./render.ts";
import { RequestLog } from "./request-log.ts";
import { assignSlots } from "./slots.ts";
import { TrafficReader } from "./traffic-reader.ts";

const LOCAL = "127.0.0.1" as Ipv4;
const SLOW_MS = 200;
const WEBSOCKET_KEY = Buffer.alloc(16).toString("base64");
const dir = mkdtempSync(join(tmpdir(), "traffic-"));
const haproxy = new Haproxy(dir);
const configFiles = new ConfigFiles(dir);
const clock = new ManualClock(0);
const reader = new TrafficReader(haproxy, clock, silentLogger);
let ports: number[];
let pem: string;
let master: ChildProcess;

const app = createServer(({ socket, url = "" }, response) => {
  if (url === "/reset") socket.destroy();
  else if (url === "/slow") setTimeout(() => response.end(), SLOW_MS);
  else if (url === "/report") setTimeout(() => response.end(), 2100);
  else if (url.startsWith("/orders/")) response.writeHead(500).end();
  else if (url === "/events") response.write("data: 1\n\n");
  else if (url !== "/hang") response.writeHead(Number(url.slice(1))).end();
}).on("upgrade", (_, socket) => {
  const accept = hash("sha1", `${WEBSOCKET_KEY}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`, "base64");
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
  );
  setTimeout(() => socket.destroy(), SLOW_MS);
});

/** An Ingress with its name as the host. */
const ingress = (name: string, service = name, options: Record<string, string> = {}): Ingress => {
  const annotations = Object.fromEntries(Object.entries(options).map(([key, text]) => [NGINX_PREFIX + key, text]));
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name: service, port: { number: 80 } } } }];
  return {
    metadata: { name, namespace: "n", annotations },
    spec: { rules: [{ host: name, http: { paths } }] },
  } as never;
};

const plan = planIngresses(
  [
    // With these, the Services of the tests are read in a second batch after a reload.
    ...Array.from({ length: 120 }, (_, index) => ingress(`a${index}`)),
    ...["web", "empty", "missing"].map((name) => ingress(name)),
    ingress("full"),
    ingress("nameless", ""),
    ingress("limited", "web", { "limit-rpm": "1", "limit-burst-multiplier": "1" }),
    ingress("closed", "web", { "whitelist-source-range": "192.0.2.0/24" }),
    ingress("moved", "web", { "permanent-redirect": "https://b.test" }),
    ingress("impatient", "web", { "proxy-read-timeout": "1" }),
  ],
  (namespace, name) =>
    ["missing", ""].includes(name)
      ? undefined
      : ({
          metadata: { name, namespace, uid: name },
          spec: { selector: { app: name }, ports: [{ port: 80 }] },
        } as Service),
);

async function configure(capacity: number): Promise<ProxyFiles> {
  const endpoint = { ip: LOCAL, port: (app.address() as AddressInfo).port as Port };
  const slots = new Map(
    plan.targets.map(({ name, service }) => [name, assignSlots([], service === "n/empty" ? [] : [endpoint])]),
  );
  const trust = { "ingress.trusted-proxies": [], "ingress.trusted-proxy-protocol": "x-forwarded" } as const;
  const proxy = { address: LOCAL, httpPort: ports[0]!, httpsPort: ports[1]!, dir, capacity, trust };
  const files = proxyFiles(plan, slots, [{ pem, hosts: [] }], proxy, new Map());
  // The pod of `full` takes one request at a time.
  const config = files.files
    .get(CONFIG_FILE)!
    .replace(/^backend n:full\S*$/m, "$&\n  default-server maxconn 1\n  timeout queue 1m");
  const limited = { ...files, files: new Map([...files.files, [CONFIG_FILE, config]]) };
  await configFiles.replace(limited, (path) => haproxy.check(path));
  return limited;
}

async function start(capacity: number): Promise<void> {
  const files = await configure(capacity);
  const options = ["-W", "-S", join(dir, "master.sock"), "-f", join(dir, "current/haproxy.cfg")];
  master = spawn("haproxy", options, { stdio: "ignore" });
  await haproxy.load(files, false, systemClock);
}

beforeAll(async () => {
  const { cert, key } = await createCa("test");
  pem = cert + key;
  const spare = [createServer(), createServer()];
  await Promise.all([app, ...spare].map((server) => once(server.listen(0, LOCAL), "listening")));
  ports = spare.map((server) => (server.address() as AddressInfo).port);
  for (const server of spare) server.close();
  await start(100);
  reader.follow(plan.targets);
  await reader.read();
});

afterAll(() => {
  master?.kill("SIGTERM");
  app.close();
  rmSync(dir, { recursive: true, force: true });
});

function send(host: string, path: string, headers = {}): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request({ host: LOCAL, port: ports[0], path, headers: { host, ...headers }, agent: false })
      .on("response", (response) => resolve(response.resume().statusCode))
      .on("upgrade", ({ statusCode }, socket) => socket.resume().on("close", () => resolve(statusCode)))
      .on("error", reject)
      .end();
  });
}

/** Returns the increase of a Service's totals during `act`. */
async function counted(service: string, act: () => Promise<unknown>): Promise<Counts> {
  await reader.read();
  const before = reader.totals.get(`n/${service}`)!;
  await act();
  await reader.read();
  const after = reader.totals.get(`n/${service}`)!;
  const of = (field: keyof Counts): number => after[field] - before[field];
  return { arrivals: of("arrivals"), requests: of("requests"), errors: of("errors"), micros: of("micros") };
}

const openRequests = (service: string): Promise<number> =>
  reader.read().then(() => reader.totals.get(`n/${service}`)!.open);
const untilOpen = (service: string, count: number): Promise<void> =>
  expect.poll(() => openRequests(service), { timeout: 20_000 }).toBe(count);
/** Outlasts the 2 s after which a request is slow. */
const untilSlow = (): Promise<void> => sleepOn(systemClock, 2200);

/** Each sends a request, and returns a function with which its visitor leaves. */
const VISITORS = {
  "HTTP/1.1 close": (host: string, path: string, headers = "") => {
    const socket = connectTcp(ports[0]!, LOCAL).resume();
    socket.write(`GET ${path} HTTP/1.1\r\nHost: ${host}\r\n${headers}\r\n`);
    return () => void socket.destroy();
  },
  "HTTP/2 reset": (host: string, path: string) => {
    const session = connect(`http://${LOCAL}:${ports[0]}`);
    const stream = session.request({ ":path": path, ":authority": host }).on("error", () => {});
    return () => stream.close(8, () => session.close());
  },
  "HTTP/2 close": (host: string, path: string) => {
    const session = connect(`http://${LOCAL}:${ports[0]}`);
    session.request({ ":path": path, ":authority": host }).on("error", () => {});
    return () => session.destroy();
  },
};
const visit = VISITORS["HTTP/1.1 close"];

/** Opens requests one after the other, since two threads may count simultaneous ones once. */
async function openAll(service: string, visits: readonly (() => () => void)[]): Promise<(() => void)[]> {
  const before = await openRequests(service);
  const leaves: (() => void)[] = [];
  for (const start of visits) await untilOpen(service, before + leaves.push(start()));
  return leaves;
}

it.each([
  ["web", "/200", 200, "web", 1, 0],
  ["web", "/400", 400, "web", 1, 0],
  ["web", "/404", 404, "web", 1, 0],
  ["web", "/500", 500, "web", 1, 1],
  ["web", "/501", 501, "web", 1, 0],
  ["web", "/505", 505, "web", 1, 0],
  ["web", "/reset", 502, "web", 1, 1],
  ["impatient", "/hang", 504, "web", 1, 1],
  ["empty", "/200", 503, "empty", 1, 1],
  ["missing", "/200", 503, "missing", 1, 1],
  ["closed", "/200", 403, "web", 0, 0],
  ["moved", "/200", 301, "web", 0, 0],
])("%s%s with status %i counts for %s as %i requests and %i errors", async (host, path, status, service, ...counts) => {
  const found = await counted(service, async () => expect(await send(host, path)).toBe(status));
  expect([found.requests, found.errors]).toEqual(counts);
  expect(found.arrivals).toBe(found.requests);
});

it("has no entry for a backend without a name, which would invalidate the sample", async () => {
  expect([await send("nameless", "/"), reader.totals.has("n/")]).toEqual([503, false]);
});

it("does not count the requests that a rate limit rejects", async () => {
  const statuses: unknown[] = [];
  const counts = await counted("web", async () => {
    for (let n = 0; n < 4; n++) statuses.push(await send("limited", "/200"));
  });
  expect(statuses).toEqual([200, 200, 503, 503]);
  expect(counts).toMatchObject({ requests: 2, errors: 0 });
});

it("counts a WebSocket's handshake, and neither its duration nor its end", async () => {
  let elapsedMs = 0;
  const counts = await counted("web", async () => {
    const startMs = performance.now();
    expect(
      await send("web", "/", { connection: "upgrade", upgrade: "websocket", "sec-websocket-key": WEBSOCKET_KEY }),
    ).toBe(101);
    elapsedMs = performance.now() - startMs;
  });
  expect(counts).toMatchObject({ requests: 1, errors: 0 });
  expect(counts.micros / 1000).toBeLessThan(elapsedMs - SLOW_MS / 2);
});

it.each(Object.entries(VISITORS))(
  "closes the pod's connection after an early %s, which is no failure",
  async (_, send) => {
    const counts = await counted("web", async () => {
      const leave = send("web", "/hang");
      const [{ socket }] = await once(app, "request");
      leave();
      await new Promise((resolve) => socket.on("close", resolve));
      await untilOpen("web", 0);
    });
    expect(counts).toEqual({ arrivals: 1, requests: 0, errors: 0, micros: 0 });
  },
);

it("reports the demand on a full service that answers nobody, and the visitors who leave as failures", async () => {
  const received: IncomingMessage[] = [];
  app.on("request", (one) => received.push(one));
  clock.advance(31_000);
  await reader.read();
  const leaveFirst = visit("full", "/hang");
  await once(app, "request");
  const visits = [visit, VISITORS["HTTP/2 reset"]].map((send) => () => send("full", "/hang"));
  const queued = await openAll(
    "full",
    Array.from({ length: 9 }, (_, n) => visits[n % 2]!),
  );
  clock.advance(2000);
  const waiting = await reader.sample();
  expect(waiting.traffic).toEqual({});
  expect(waiting.demand).toMatchObject({
    "n/full": { arrivals: { latest: 5 }, answers: { latest: 0 }, open: { latest: 10 } },
  });
  await untilSlow();
  for (const leave of queued) leave();
  await untilOpen("full", 1);
  leaveFirst();
  await untilOpen("full", 0);
  const { demand, traffic } = await reader.sample();
  expect(traffic).toMatchObject({ "n/full": { requests: 10, errors: 10, recent: { requests: 0, errors: 0 } } });
  expect(traffic!["n/full"]!.p95Ms).toBeGreaterThan(2000);
  expect(demand!["n/full"]!.answers.long).toBe(0);
  expect(received).toHaveLength(1);
});

it("counts an event stream and an upload as open, and their ends as no failures", async () => {
  const counts = await counted("web", async () => {
    const bodies = ["Content-Length: 9\r\n", "Transfer-Encoding: chunked\r\n"];
    const uploads = bodies.map((header) => () => visit("web", "/hang", header));
    const streams = Object.values(VISITORS).map((send) => () => send("web", "/events"));
    const visitors = await openAll("web", [...uploads, ...streams]);
    await untilSlow();
    for (const leave of visitors) leave();
    await untilOpen("web", 0);
  });
  expect(counts).toMatchObject({ arrivals: 5, requests: 3, errors: 0 });
});

it("ends the request of a client that closes its sending side, which is no failure", async () => {
  const counts = await counted("web", async () => {
    const socket = connectTcp(ports[0]!, LOCAL).end("GET /hang HTTP/1.1\r\nHost: web\r\n\r\n");
    await once(socket.resume(), "close");
  });
  expect(counts).toMatchObject({ requests: 0, errors: 0 });
});

it("reports the latency of one slow request after many fast ones", async () => {
  await counted("web", async () => {
    for (let n = 0; n < 50; n++) await send("web", "/200");
  });
  clock.advance(31_000);
  await reader.read();
  const startMs = performance.now();
  await send("web", "/slow");
  const elapsedMs = performance.now() - startMs;
  const { traffic } = await reader.sample();
  expect(traffic).toMatchObject({ "n/web": { requests: 1, errors: 0 } });
  expect(Object.keys(traffic!)).toHaveLength(1);
  expect(traffic!["n/web"]!.latencyMs).toBeGreaterThan(SLOW_MS - 10);
  expect(traffic!["n/web"]!.latencyMs).toBeLessThan(elapsedMs + 10);
  expect(traffic!["n/web"]!.p95Ms).toBe(traffic!["n/web"]!.latencyMs);
});

/** Returns a reader with a log of the requests from now on, and that log's lines without times. */
function startLog() {
  const lines: string[] = [];
  const appendLogs = async (_: string, entries: ReadonlyMap<Pod, string>): Promise<void> => {
    for (const [{ metadata }, text] of entries) {
      const source = `${metadata.name} app=${metadata.labels?.["app"]}`;
      for (const line of text.trim().split("\n"))
        lines.push(line.replace(/^\S+\.\d{9}Z/, source).replace(/ \d+ms/, ""));
    }
  };
  const log = new RequestLog({ archive: { appendLogs }, clock: systemClock });
  const logging = new TrafficReader(haproxy, systemClock, silentLogger, log);
  logging.follow(plan.targets);
  return { lines, logging };
}

it("logs failed and slow requests once, without queries, cookies or unprintable bytes", async () => {
  const { lines, logging } = startLog();
  await logging.read();
  const leave = visit("full", "/hang");
  await untilOpen("full", 1);
  await Promise.all([
    ...["/200", "/404", "/slow", "/report", "/reset"].map((path) => send("web", path)),
    send("web", "/orders/0123456789abcdefghij?token=secret", { cookie: "session=secret" }),
    send("web", "/orders/18;jsessionid=secret"),
    send("impatient", "/hang"),
    send("empty", "/%9B"),
    // Haproxy rejects the raw byte.
    send("empty", "/\u009B"),
    send("closed", "/500"),
  ]);
  leave();
  await expect.poll(() => logging.read().then(() => lines)).toHaveLength(7);
  await logging.read();
  expect(lines.toSorted()).toEqual([
    "empty.ingress app=empty stderr F failed request: GET /%9B 503 (no pod accepted the connection)",
    "full.ingress app=full stderr F failed request: GET /hang - (the client closed the connection)",
    "web.ingress app=web stderr F failed request: GET /hang 504 (the pod did not respond in time)",
    "web.ingress app=web stderr F failed request: GET /orders/* 500",
    "web.ingress app=web stderr F failed request: GET /orders/18 500",
    "web.ingress app=web stderr F failed request: GET /reset 502 (the pod closed the connection)",
    "web.ingress app=web stdout F slow request: GET /report 200",
  ]);
  expect((await logging.sample()).traffic?.["n/web"]?.recent?.failingPaths).toEqual(["/orders/*", "/reset", "/hang"]);
  // The third field is the status. The durations after it may be any number.
  expect(await haproxy.requests()).not.toMatch(/^\d+ \S+ 40[34] /m);
});

it("limits the logged requests of each Service", async () => {
  const { lines, logging } = startLog();
  for (let n = 0; n < 25; n++) await send("web", "/500");
  await send("empty", "/");
  await send("web", "/slow");
  await logging.read();
  expect(lines.slice(20)).toEqual([
    "web.ingress app=web stdout F 5 more failed or slow requests are omitted",
    expect.stringMatching(/^empty\.ingress /),
  ]);
});

it("counts the open and the abandoned requests of an old worker, also after a restart of the agent", async () => {
  const counts = await counted("web", async () => {
    const visitors = await openAll("web", [() => visit("web", "/hang"), () => visit("web", "/events")]);
    await haproxy.load(await configure(99), true, systemClock);
    visitors.push(visit("web", "/events"));
    await untilOpen("web", 3);
    const next = new TrafficReader(haproxy, systemClock, silentLogger);
    next.follow(plan.targets);
    await next.read();
    expect(next.totals.get("n/web")).toMatchObject({ arrivals: 0, open: 3 });
    await untilSlow();
    visitors[0]!();
    await untilOpen("web", 2);
    await reader.read();
    for (const leave of visitors) leave();
    await untilOpen("web", 0);
  });
  expect(counts).toMatchObject({ arrivals: 3, requests: 3, errors: 1 });
});

it("counts on after a reload and a restart", async () => {
  const reloaded = await counted("web", async () => {
    await haproxy.load(await configure(101), true, systemClock);
    await send("web", "/500");
  });
  const restarted = await counted("web", async () => {
    master.kill("SIGTERM");
    await once(master, "exit");
    await reader.read();
    clock.advance(20_000);
    expect(await reader.sample()).toEqual({});
    await start(102);
    for (let n = 0; n < 3; n++) await send("web", "/200");
  });
  expect([reloaded, restarted]).toMatchObject([
    { requests: 1, errors: 1 },
    { requests: 3, errors: 0 },
  ]);
});

it("reports neither the past of a running haproxy nor a false zero after a restart of the agent", async () => {
  const next = new TrafficReader(haproxy, clock, silentLogger);
  expect(await next.sample()).toEqual({});
  next.follow(plan.targets);
  expect(await next.sample()).toEqual({});
  clock.advance(2000);
  await next.read();
  expect(await next.sample()).toEqual({ traffic: {}, recentTraffic: {}, demand: {} });
});

it("returns the previous reading if haproxy hangs", async () => {
  await send("web", "/200");
  await reader.read();
  const hung = Promise.withResolvers<never>();
  vi.spyOn(haproxy, "variables").mockReturnValueOnce(hung.promise);
  const sample = reader.sample();
  clock.advance(500);
  expect((await sample).demand).toHaveProperty(["n/web"]);
  hung.reject(new Error("no response"));
  await reader.read();
});

it("reads nothing without an Ingress, and little without requests", async () => {
  const variables = vi.spyOn(haproxy, "variables").mockClear();
  const idle = new TrafficReader(haproxy, clock, silentLogger);
  idle.follow([]);
  expect([await idle.sample(), variables.mock.calls]).toEqual([{ traffic: {}, demand: {} }, []]);
  idle.follow(plan.targets);
  await idle.read();
  variables.mockClear();
  const others = (["oldWorkers", "openRequests", "requests"] as const).map((name) => vi.spyOn(haproxy, name));
  await idle.sample();
  expect(variables.mock.calls.map(([{ length }]) => length)).toEqual([18]);
  for (const other of others) expect(other).not.toHaveBeenCalled();
  await send("web", "/200");
  await idle.read();
  expect(variables.mock.calls.flat(2).length).toBeLessThan(150);
  expect(idle.totals.get("n/web")?.requests).toBe(1);
});
