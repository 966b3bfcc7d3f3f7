/** Goal: an administrator's requests succeed while a tenant ServiceAccount or anonymous clients overload the server. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { constants, connect as connectHttp2 } from "node:http2";
import { request as httpsRequest } from "node:https";
import { type AddressInfo, connect as connectTcp } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { LEVELS } from "@trireme/overload";
import { readKeyPair } from "@trireme/pki";
import { type Attack, type Attacker, attackWithConnections, attackWithStreams } from "@trireme/fixtures";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";
import { write } from "./exchange.ts";

const HOST = "127.0.0.1";
const MAPS = "/api/v1/namespaces/team/configmaps";
const { seats, share } = LEVELS.others;

let server: ServerFixture;
let ca: Buffer;
let tenant: Attacker;
const attacks: Attack[] = [];

interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

/** Sends a request on a new connection. */
function send(
  method: string,
  path: string,
  body?: unknown,
  options: { as?: string; token?: string; port?: number } = {},
) {
  const { as = "admin", token, port = server.ports.rest } = options;
  const identity = as === "" ? {} : readKeyPair(server.dir, as);
  const authorization = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const headers = { "content-type": "application/json", ...authorization };
  return new Promise<Answer>((resolve, reject) => {
    const request = httpsRequest({ host: HOST, port, method, path, agent: false, ca, headers, ...identity });
    request.on("response", (response) => {
      void text(response).then((said) =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: said }),
      );
    });
    request.on("error", reject);
    request.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/** Waits until the server has released all seats. */
async function noSeatsTaken(): Promise<void> {
  const counts = async (): Promise<Set<string>> => {
    const { body } = await send("GET", "/metrics", undefined, { port: server.ports.metrics });
    return new Set(body.match(/(?<=^apiserver_(?:current_inflight|longrunning)_requests\S* )\d+$/gm));
  };
  // If the end of a connection goes unnoticed behind pending writes, the stall timeout releases its seats.
  await expect.poll(counts, { timeout: 90_000 }).toEqual(new Set(["0"]));
}

const begin = (attack: Attack): Attack => {
  attacks.push(attack);
  return attack;
};

beforeAll(async () => {
  server = await startServer();
  ca = readFileSync(join(server.dir, "ca.crt"));
  const rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/team/rolebindings";
  const subjects = [{ kind: "ServiceAccount", name: "robot", namespace: "team" }];
  const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "edit" };
  expect((await send("POST", "/api/v1/namespaces", { metadata: { name: "team" } })).status).toBe(201);
  const accounts = "/api/v1/namespaces/team/serviceaccounts";
  expect((await send("POST", accounts, { metadata: { name: "robot" } })).status).toBe(201);
  expect((await send("POST", rbac, { metadata: { name: "edits" }, subjects, roleRef })).status).toBe(201);
  const { body } = await send("POST", `${accounts}/robot/token`, { spec: {} });
  const { token } = (JSON.parse(body) as { status: { token: string } }).status;
  tenant = { host: HOST, port: server.ports.rest, ca, token };
});
afterEach(async () => {
  for (const attack of attacks.splice(0)) attack.stop();
  await noSeatsTaken();
});
afterAll(() => server.stop());

describe("one ServiceAccount", () => {
  it("with 210 incomplete requests does not affect other users", async () => {
    const attack = begin(
      attackWithStreams(tenant, { method: "POST", path: MAPS, count: 210, body: '{"metadata":{"name":"' }),
    );
    await expect.poll(() => attack.counts["429"]).toBeGreaterThanOrEqual(150);
    expect(attack.counts["open"]).toBeGreaterThanOrEqual(seats.receiving * share);
    const made = await send("POST", "/api/v1/namespaces/default/configmaps", { metadata: { name: "during" } });
    expect(made.status).toBe(201);
  });

  it("with 480 unread lists does not affect other users, and takes little memory", async () => {
    const data = { blob: "x".repeat(900_000) };
    for (let i = 0; i < 5; i++) {
      expect((await send("POST", MAPS, { metadata: { name: `large${i}` }, data })).status).toBe(201);
    }
    const before = process.memoryUsage();
    const attack = begin(attackWithStreams(tenant, { method: "GET", path: MAPS, count: 480 }));
    await expect.poll(() => attack.counts["429"]).toBeGreaterThanOrEqual(380);
    // On a busy machine, further lists may have replaced those that have reached the stall timeout.
    await expect.poll(() => attack.counts["200"]).toBeGreaterThanOrEqual(seats.readOnly * share);
    expect((await send("GET", "/api/v1/namespaces")).status).toBe(200);
    const used = process.memoryUsage();
    // Memory stays bounded because each of the 100 lists (4.5 MB each) buffers only one chunk at a time.
    expect(used.external + used.arrayBuffers - before.external - before.arrayBuffers).toBeLessThan(200e6);
  });

  it.each(["", "?watch=true&labelSelector=none"])("holds no seats after it cancelled requests%s", async (query) => {
    const session = connectHttp2(`https://${HOST}:${server.ports.rest}`, { ca });
    const headers = { ":path": MAPS + query, authorization: `Bearer ${tenant.token}` };
    const streams = Array.from({ length: 90 }, () => session.request(headers).on("error", () => undefined));
    await once(streams[0]!, "response");
    session.destroy();
    await noSeatsTaken();
  });

  it("gets 429 with Retry-After", async () => {
    const attack = begin(attackWithStreams(tenant, { method: "GET", path: MAPS, count: 200 }));
    await expect.poll(() => attack.counts["429"]).toBeGreaterThan(0);
    const { status, headers, body } = await send("GET", MAPS, undefined, { as: "", token: tenant.token! });
    expect([status, headers["retry-after"]]).toEqual([429, "1"]);
    expect(JSON.parse(body)).toMatchObject({ kind: "Status", reason: "TooManyRequests", code: 429 });
    const metrics = await send("GET", "/metrics", undefined, { port: server.ports.metrics });
    expect(metrics.body).toMatch(/rejected_requests_total\{priority_level="others",reason="readOnly"\} [1-9]/);
  });

  it("does not affect other users by gRPC, which authenticates before it reads messages", async () => {
    const grpc = { method: "POST", count: 210, contentType: "application/grpc" };
    const service = "/trireme.api.v1.ManifestService";
    // A gRPC frame header that announces a 4096-byte message, which is never sent.
    const body = "\0\0\0\u0010\0";
    const at = { ...tenant, port: server.ports.grpc };
    const attack = begin(attackWithStreams(at, { ...grpc, path: `${service}/Apply`, body }));
    await expect.poll(() => attack.counts["grpc 8"]).toBeGreaterThanOrEqual(150);
    const unauthenticated = begin(
      attackWithStreams({ host: HOST, port: server.ports.grpc, ca }, { ...grpc, path: `${service}/Apply`, body }),
    );
    await expect.poll(() => unauthenticated.counts["grpc 16"]).toBeGreaterThanOrEqual(200);
    // Health checks need no authentication, but their message size limit is small.
    const large = `\0\0\u0010\0\0${"x".repeat(8000)}`;
    const health = begin(
      attackWithStreams(
        { host: HOST, port: server.ports.grpc, ca },
        { ...grpc, path: "/grpc.health.v1.Health/Check", body: large },
      ),
    );
    await expect.poll(() => health.counts["cut"]).toBeGreaterThanOrEqual(200);
    const made = await send("POST", "/api/v1/namespaces/default/configmaps", { metadata: { name: "during-grpc" } });
    expect(made.status).toBe(201);
  });

  it("creates no metric series and no cached documents with random paths", async () => {
    const token = tenant.token!;
    for (const path of [`${MAPS}/a/invented`, "/apis//", "/openapi/v3//apis/apps/v1", "/apis//apps/v1"]) {
      expect((await send("GET", path, undefined, { as: "", token })).status, path).toBe(404);
    }
    expect((await send("GET", "/metrics", undefined, { port: server.ports.metrics })).body).not.toContain("invented");
  });
});

describe("unauthenticated clients", () => {
  const foreign = (): Attacker => ({ host: HOST, port: server.ports.rest, ca });

  it("are disconnected if they stay silent, and do not block others meanwhile", async () => {
    const first = connectTcp(server.ports.rest, HOST).resume();
    const closed = new Promise((resolve) => first.once("close", resolve));
    first.on("error", () => undefined);
    const attack = begin(attackWithConnections(foreign(), "tcp", 1100));
    await expect.poll(() => attack.counts["open"]).toBeGreaterThan(900);
    expect((await send("GET", "/api/v1/namespaces")).status).toBe(200);
    expect((await send("GET", "/readyz", undefined, { as: "" })).status).toBe(200);
    await closed;
  });

  it("with incomplete or large bodies do not prevent joins", async () => {
    const join = { method: "POST", path: "/trireme/v1/join", body: '{"token":"' };
    const attack = begin(attackWithStreams(foreign(), { ...join, count: 300 }));
    await expect.poll(() => attack.counts["cut"]).toBeGreaterThan(200);
    const body = { token: "abc.def", role: "node", name: "n", address: "10.0.0.9", host: "x" };
    expect((await send("POST", join.path, body, { as: "" })).status).toBe(400);
    const large = await send("POST", join.path, { ...body, host: "x".repeat(100_000) }, { as: "" });
    expect(large.status).toBe(413);
  });

  it("that try many tokens are disconnected", async () => {
    const session = connectHttp2(`https://${HOST}:${server.ports.rest}`, { ca });
    session.on("error", () => undefined);
    const closed = new Promise((resolve) => session.once("close", resolve));
    const statuses: unknown[] = [];
    for (let i = 0; i < 40 && !session.destroyed; i++) {
      const stream = session.request({ ":path": "/api", authorization: `Bearer a.b.${i}` });
      stream.on("response", (headers) => statuses.push(headers[constants.HTTP2_HEADER_STATUS]));
      stream.on("error", () => undefined);
      stream.resume();
      await new Promise((resolve) => stream.once("close", resolve));
    }
    await closed;
    expect(statuses.length).toBeLessThan(25);
    expect(new Set(statuses)).toEqual(new Set([401]));
  });
});

describe("unusual requests", () => {
  /** Sends a request line unchanged, and returns the response. */
  function raw(line: string, headers = ""): Promise<{ status: number; body: string }> {
    const socket = connectTls({ host: HOST, port: server.ports.rest, ca, ...readKeyPair(server.dir, "admin") });
    socket.write(`${line} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n${headers}\r\n`);
    return text(socket).then((said) => ({
      status: Number(said.split(" ")[1]),
      body: said.slice(said.indexOf("\r\n\r\n") + 4),
    }));
  }

  it.each([
    ["GET //", 400],
    ["GET ///", 400],
    ["GET /api//", 404],
    ["GET //api/v1/pods", 400],
    ["GET //evil.test/api/v1/pods", 400],
    ["GET /api/v1//pods", 404],
    ["GET /api/v1/namespaces//pods", 404],
    ["GET /%", 404],
    ["GET /api/%zz", 404],
    ["GET /api/v1/%", 400],
    ["GET /api/v1/%00", 400],
    ["GET /api/v1/namespaces/default/pods/%2e%2e", 400],
    ["GET /api/v1/namespaces/default/pods/a%2fb", 400],
    ["GET /api/v1/namespaces/default/pods/%ff", 400],
    ["GET /api/v1/../../metrics", 400],
    ["GET /apis/constructor/v1/__proto__", 404],
    ["GET /api/v1/constructor", 404],
    ["GET https://elsewhere.test/api/v1/nope", 404],
    ["OPTIONS *", 405],
    ["GET *", 400],
    ["TRACE /", 405],
    ["PROPFIND /api/v1/pods", 405],
    ["OPTIONS /api/v1/pods", 405],
    ["CONNECT 10.0.0.1:443", 405],
  ])("%s gets %i and a Status", async (line, code) => {
    const { status, body } = await raw(line);
    expect([status, body.slice(0, 200)]).toEqual([code, expect.stringContaining('"kind":"Status"')]);
  });

  it("with very long paths get 404, or 431 above the header limit", async () => {
    expect((await raw(`GET /${"a".repeat(10_000)}`)).status).toBe(404);
    expect((await raw(`GET /version?command=${"a".repeat(128 * 1024)}`)).status).toBe(200);
    expect((await raw(`GET /${"a".repeat(257 * 1024)}`)).status).toBe(431);
  });

  it.each([
    ["GET /api/v1/pods?limit=1&limit=x&limit=", 200],
    ["GET /api/v1/pods?%=%zz&&=&a", 200],
    ["GET /version/", 200],
    ["GET https://elsewhere.test/version?timeout=32s", 200],
    ["HEAD /api/v1/configmaps", 200],
  ])("%s gets %i", async (line, code) => {
    expect((await raw(line)).status).toBe(code);
  });

  it("with unusual headers are rejected without a server error", async () => {
    const map = "/api/v1/namespaces/default/configmaps";
    for (const type of ["constructor", "__proto__", ";", "a/b"]) {
      const headers = `content-type: ${type}\r\ncontent-length: 2\r\n\r\n{}`;
      expect([400, 415]).toContain((await raw(`PATCH ${map}/x`, headers)).status);
      expect([400, 415, 422]).toContain((await raw(`POST ${map}`, headers)).status);
    }
    expect((await raw("GET /api", "trireme-fence: x\r\n")).status).toBe(400);
    expect((await raw("GET /api", "expect: nothing\r\n")).status).toBe(417);
  });

  it("with unknown HTTP/2 methods get 405", async () => {
    const session = connectHttp2(`https://${HOST}:${server.ports.rest}`, { ca, ...readKeyPair(server.dir, "admin") });
    for (const method of ["constructor", "get", "CONNECT"]) {
      const target = method === "CONNECT" ? { ":authority": "10.0.0.1:443" } : { ":path": "/api" };
      const stream = session.request({ ":method": method, ...target });
      const status = await new Promise((resolve) => stream.once("response", (headers) => resolve(headers[":status"])));
      expect([method, status]).toEqual([method, 405]);
      stream.close();
    }
    session.close();
    expect((await send("GET", "/metrics", undefined, { port: server.ports.metrics })).body).not.toContain(
      "native code",
    );
  });
});

it("disconnects a client that does not read its response", async () => {
  const outcome = Promise.withResolvers<string>();
  const plain = createHttpServer((_, response) => {
    const flood = async (): Promise<void> => {
      for (;;) await write(response, Buffer.alloc(1024 * 1024), 100);
    };
    flood().catch((thrown: Error) => outcome.resolve(thrown.message));
  });
  await new Promise<void>((resolve) => plain.listen(0, HOST, resolve));
  const socket = connectTcp((plain.address() as AddressInfo).port, HOST).pause();
  socket.on("error", () => undefined);
  socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  expect(await outcome.promise).toBe("the client disconnected");
  socket.destroy();
  plain.close();
});
