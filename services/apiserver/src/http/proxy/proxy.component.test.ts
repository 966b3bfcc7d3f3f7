import { once } from "node:events";
import { readFileSync } from "node:fs";
import {
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server as HttpServer,
  type ServerResponse,
  createServer,
} from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { createServer as createHttpsServer, request as httpsRequest } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { brotliCompressSync, gzipSync, zstdCompressSync } from "node:zlib";
import { PROBE_HEADER } from "@trireme/contracts";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type AgentFixture, startAgent } from "../../../testing/agent-fixture.ts";
import { podNamed } from "../../../testing/fixture.ts";
import { type ServerFixture, startServer } from "../../../testing/server-fixture.ts";

// Goal: the apiserver proxies requests to pods and Services as in Kubernetes, without the caller's credentials. Method:
// a fake agent connects to in-process HTTP servers that listen on the pods' ports.

const POD_IP = "10.244.0.7";
const PODS = "/api/v1/namespaces/default/pods";
const SERVICES = "/api/v1/namespaces/default/services";

let server: ServerFixture;
let agent: AgentFixture;
let web: HttpServer;
let secureWeb: HttpServer;
let port = 0;
let securePort = 0;
let respond: (request: IncomingMessage, response: ServerResponse) => void = () => undefined;

beforeAll(async () => {
  server = await startServer();
  const pair = readKeyPair(server.dir, "node");
  web = createServer((request, response) => respond(request, response));
  const upgrade = (request: IncomingMessage, socket: Socket): void => {
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\nX-Url: ${request.url}\r\n\r\n`,
    );
    if (request.url !== "/reset") socket.pipe(socket);
    else socket.once("data", () => ("encrypted" in socket ? socket.destroy() : socket.resetAndDestroy()));
  };
  secureWeb = createHttpsServer(pair, (request, response) => respond(request, response));
  for (const one of [web, secureWeb]) one.on("upgrade", upgrade);
  for (const one of [web, secureWeb]) await new Promise<void>((resolve) => one.listen(0, "127.0.0.1", resolve));
  [port, securePort] = [web, secureWeb].map((one) => (one.address() as AddressInfo).port) as [number, number];
  agent = await startAgent(server.dir);
  await createObjects();
});
afterAll(async () => {
  agent.stop();
  for (const one of [web, secureWeb]) one.close();
  await server.stop();
});

async function createObjects(): Promise<void> {
  await create("/api/v1/nodes", agent.node);
  for (const name of ["web", "waiting", "finished"]) {
    const pod = podNamed(name, { nodeName: "node1" }) as unknown as { spec: { containers: { ports?: unknown }[] } };
    pod.spec.containers[0]!.ports = [
      { name: "http", containerPort: port },
      { name: "tls", containerPort: securePort },
    ];
    await create(PODS, pod);
  }
  const status = { podIP: POD_IP, podIPs: [{ ip: POD_IP }] };
  for (const [name, phase] of Object.entries({ web: "Running", finished: "Succeeded" })) {
    const patched = await send("PATCH", `${PODS}/${name}/status`, {
      headers: { "content-type": "application/merge-patch+json" },
      body: JSON.stringify({ status: { ...status, phase } }),
    });
    expect(patched.code).toBe(200);
  }
  const ports = [
    { name: "http", port: 80, targetPort: port },
    { name: "tls", port: 443, targetPort: securePort },
  ];
  await create(SERVICES, { kind: "Service", metadata: { name: "web" }, spec: { ports } });
  await create(SERVICES, { kind: "Service", metadata: { name: "single" }, spec: { ports: [{ port: 80 }] } });
  await create(SERVICES, { kind: "Service", metadata: { name: "idle" }, spec: { ports: [{ port: 80 }] } });
  const slice = (of: string, address: string, more: object): Promise<void> =>
    create("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata: { name: of, labels: { "kubernetes.io/service-name": of } },
      addressType: "IPv4",
      endpoints: [{ addresses: [address], ...more }],
      ports: ports
        .map(({ name, targetPort }) => ({ name: of === "web" ? name : "", port: targetPort }))
        .slice(0, of === "web" ? 2 : 1),
    });
  await slice("web", POD_IP, { nodeName: "node1" });
  await slice("single", "192.0.2.1", {});
  await slice("idle", POD_IP, { conditions: { ready: false } });
}

async function create(path: string, object: object): Promise<void> {
  const body = JSON.stringify({ apiVersion: "v1", ...object });
  expect(await send("POST", path, { headers: { "content-type": "application/json" }, body })).toMatchObject({
    code: 201,
  });
}

interface Answer {
  readonly code: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

async function send(
  method: string,
  path: string,
  { headers = {}, body, as = "admin" }: { headers?: Record<string, string>; body?: string; as?: string } = {},
): Promise<Answer> {
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const to = {
    host: "127.0.0.1",
    port: server.ports.rest,
    path,
    method,
    agent: false,
    ca,
    ...readKeyPair(server.dir, as),
    headers,
  };
  const request = httpsRequest(to);
  request.end(body);
  const [response] = (await once(request, "response")) as [IncomingMessage];
  return { code: response.statusCode, headers: response.headers, body: await text(response) };
}

async function messageOf(answer: Promise<Answer>): Promise<string> {
  const { code, body } = await answer;
  return `${code} ${(JSON.parse(body) as { message: string }).message}`;
}

it("a probe has the given host, and returns the pod's status without reading its body", async () => {
  const closed = new Promise((resolve) => {
    respond = ({ headers }, response) =>
      response
        .writeHead(503, { location: "/login" })
        .once("close", () => resolve(headers))
        .write("endless");
  });
  const headers = { [PROBE_HEADER]: "shop.example" };
  expect(await send("GET", `${PODS}/web/proxy/`, { headers })).toMatchObject({
    code: 200,
    body: "503",
    headers: { location: "/login" },
  });
  expect(await closed).toMatchObject({ host: "shop.example", "x-forwarded-host": "shop.example" });
  expect(await send("GET", `${PODS}/waiting/proxy/`, { headers })).not.toMatchObject({ code: 200 });
});

describe("a proxied request", () => {
  it("has the method, path, query and body of the client, but not its credentials", async () => {
    let received: IncomingMessage | undefined;
    respond = async (request, response) => {
      received = request;
      response.setHeader("access-control-allow-origin", "*");
      response.end(`${request.method} ${request.url} ${await text(request)}`);
    };
    const headers = {
      accept: "text/x",
      authorization: "Bearer secret",
      "impersonate-user": "admin",
      "impersonate-group": "system:masters",
      "x-remote-user": "admin",
      "sec-websocket-protocol": "base64url.bearer.authorization.k8s.io.c2VjcmV0, chat",
      connection: "close, x-hop",
      "x-hop": "1",
      host: "localhost:8001",
    };
    for (const method of ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "HEAD"]) {
      const body = method === "HEAD" ? "" : "data";
      const path = `${PODS}/web/proxy/a%2Fb//../c%20d/?x=%2F&x=?`;
      const answer = await send(method, path, { headers: { ...headers, "content-length": `${body.length}` }, body });
      expect(answer).toMatchObject({
        code: 200,
        body: method === "HEAD" ? "" : `${method} /a%2Fb//../c%20d/?x=%2F&x=? data`,
      });
      expect(answer.headers).toMatchObject({ "content-security-policy": "sandbox" });
      expect(answer.headers["access-control-allow-origin"]).toBeUndefined();
      expect(received!.headers).toEqual({
        accept: "text/x",
        connection: expect.any(String),
        "content-length": `${body.length}`,
        host: "localhost:8001",
        "sec-websocket-protocol": "chat",
        "x-forwarded-for": "127.0.0.1",
        "x-forwarded-host": "localhost:8001",
        "x-forwarded-proto": "https",
        "x-forwarded-uri": `${PODS}/web/proxy/a%2Fb//../c%20d/`,
      });
    }
  });

  it("accepts a server that sends the body of a HEAD response", async () => {
    respond = (request) => request.socket.end("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nbody");
    expect(await send("HEAD", `${PODS}/web/proxy/`)).toMatchObject({ code: 200, headers: { "content-length": "4" } });
  });

  it("reaches ports by name and number, and with TLS", async () => {
    respond = (request, response) => response.end("encrypted" in request.socket ? "tls" : "plain");
    const answers = {
      [`${PODS}/web`]: "plain",
      [`${PODS}/web:${port}`]: "plain",
      [`${PODS}/http:web:http`]: "plain",
      [`${PODS}/https:web:tls`]: "tls",
      [`${PODS}/https:web:${securePort}`]: "tls",
      [`${SERVICES}/web:http`]: "plain",
      [`${SERVICES}/web:80`]: "plain",
      [`${SERVICES}/https:web:443`]: "tls",
      [`${SERVICES}/https:web:tls`]: "tls",
      [`${SERVICES}/single`]: "plain",
      [`${SERVICES}/http:single:`]: "plain",
    };
    for (const [path, body] of Object.entries(answers)) {
      expect([path, await send("GET", `${path}/proxy/`)]).toMatchObject([path, { code: 200, body }]);
    }
    expect(agent.dialed).toContain(`192.0.2.1:${port} `);
  });

  it("is redirected to the path with a slash", async () => {
    const { code, headers } = await send("GET", `${SERVICES}/single/proxy?a=b`);
    expect([code, headers.location]).toEqual([301, `${SERVICES}/single/proxy/?a=b`]);
    respond = (request, response) => response.end(request.url);
    expect(await send("POST", `${SERVICES}/single/proxy?a=b`)).toMatchObject({ code: 200, body: "/?a=b" });
  });

  it("gets links and redirects through the proxy", async () => {
    const prefix = `${PODS}/web/proxy`;
    respond = (request, response) => {
      const isCompressed = request.url === "/gzip";
      response.setHeader("content-type", "text/html; charset=utf-8");
      if (isCompressed) response.setHeader("content-encoding", "gzip");
      response.end(isCompressed ? gzipSync('<a href="/x">é</a>') : '<a href="/x">é</a>');
    };
    for (const path of ["/", "/gzip"]) {
      const { body, headers } = await send("GET", prefix + path);
      expect([body, headers["content-encoding"]]).toEqual([`<a href="${prefix}/x">é</a>`, undefined]);
    }
    const locations = {
      "/x?y": `${prefix}/x?y`,
      [`${prefix}/x`]: `${prefix}/x`,
      [`http://127.0.0.1:${server.ports.rest}/x`]: `${prefix}/x`,
      [`https://127.0.0.1:${server.ports.rest}`]: `${prefix}/`,
      "https://elsewhere/x": "https://elsewhere/x",
      "//elsewhere/x": "//elsewhere/x",
      x: "x",
    };
    for (const [location, expected] of Object.entries(locations)) {
      respond = (_, response) => response.writeHead(302, { location }).end();
      expect((await send("GET", `${prefix}/`)).headers.location).toBe(expected);
    }
  });

  it("names the pod, so that the agent can check its address", async () => {
    respond = (_, response) => response.end("{}");
    const { metadata } = JSON.parse((await send("GET", `${PODS}/web`)).body) as { metadata: { uid: string } };
    await send("GET", `${PODS}/web/proxy/`);
    expect(agent.dialed.at(-1)).toBe(`${POD_IP}:${port} ${metadata.uid}`);
  });

  it("does not reach the pod that has the address of a finished one", async () => {
    respond = (_, response) => response.end("{}");
    expect(await messageOf(send("GET", `${PODS}/finished/proxy/`))).toContain('400 pod "finished" is not running');
  });

  it.each([
    ["zstd", zstdCompressSync],
    ["br", brotliCompressSync],
  ])("gets a page in %s as it is, since the pod chooses the decoder's memory", async (encoding, compress) => {
    const headers = { "content-type": "text/html", "content-encoding": encoding };
    respond = (_, response) => response.writeHead(200, headers).end(compress("<p>"));
    expect((await send("GET", `${PODS}/web/proxy/`)).headers["content-encoding"]).toBe(encoding);
  });

  it("fails with the reason", async () => {
    expect(await messageOf(send("GET", `${PODS}/none/proxy/`))).toBe('404 pods "none" not found');
    expect(await messageOf(send("GET", `${PODS}/waiting/proxy/`))).toContain('400 pod "waiting" is not running');
    expect(await messageOf(send("GET", `${PODS}/ftp:web:80/proxy/`))).toBe('400 invalid pod request "ftp:web:80"');
    expect(await messageOf(send("GET", `${PODS}/web:none/proxy/`))).toContain('400 pod "web" has no port named "none"');
    expect(await messageOf(send("GET", `${SERVICES}/web:81/proxy/`))).toContain("503 no service port 81 found");
    expect(await messageOf(send("GET", `${SERVICES}/web/proxy/`))).toContain("503 no endpoints available for service");
    expect(await messageOf(send("GET", `${SERVICES}/idle/proxy/`))).toBe(
      '503 no endpoints available for service "idle"',
    );
    expect(await messageOf(send("GET", `${PODS}/web:1/proxy/`))).toBe(
      `503 error trying to reach service: dial tcp ${POD_IP}:1: connect: connection refused`,
    );
    expect(await messageOf(send("GET", `${PODS}/https:web:http/proxy/`))).toContain(
      "503 error trying to reach service: tls",
    );
    expect(await messageOf(send("GET", "/api/v1/nodes/node1:10251/proxy/"))).toContain("400 address not allowed");
    expect(await messageOf(send("GET", `${PODS}/web/proxy/`, { as: "scheduler" }))).toContain(
      'cannot get resource "pods/proxy" in API group "" in the namespace "default"',
    );
    respond = (request) => request.socket.end("nonsense\r\n\r\n");
    expect(await messageOf(send("GET", `${PODS}/web/proxy/`))).toContain("502 error trying to reach service");
    respond = (_, response) => {
      response.writeHead(200, { "content-length": 10 });
      response.write("part", () => response.destroy());
    };
    await expect(send("GET", `${PODS}/web/proxy/`)).rejects.toThrow("aborted");
  });
});

describe("a proxied stream", () => {
  it("carries both bodies at the same time over HTTP/2", async () => {
    respond = (request, response) => void request.pipe(response);
    const ca = readFileSync(join(server.dir, "ca.crt"));
    const session = connectHttp2(`https://127.0.0.1:${server.ports.rest}`, { ca, ...readKeyPair(server.dir, "admin") });
    const stream = session.request({ ":method": "POST", ":path": `${SERVICES}/single/proxy/echo` });
    stream.write("first");
    const [first] = (await once(stream, "data")) as [Buffer];
    expect(first.toString()).toBe("first");
    const sent = Buffer.alloc(2 * 1024 * 1024, "0123456789abcdef");
    stream.end(sent);
    expect((await buffer(stream)).equals(sent)).toBe(true);
    session.close();
  });

  it("is an upgraded connection", async () => {
    const ca = readFileSync(join(server.dir, "ca.crt"));
    const headers = { connection: "Upgrade", upgrade: "echo" };
    const to = {
      host: "127.0.0.1",
      port: server.ports.rest,
      agent: false,
      ca,
      ...readKeyPair(server.dir, "admin"),
      headers,
    };
    const request = httpsRequest({ ...to, path: `${PODS}/web/proxy?a=b` }).end();
    const [response, socket] = (await once(request, "upgrade")) as [IncomingMessage, Socket];
    expect(response.headers).toMatchObject({ upgrade: "echo", "x-url": "/?a=b" });
    const sent = Buffer.alloc(1024 * 1024, "0123456789abcdef");
    socket.end(sent);
    expect((await buffer(socket)).equals(sent)).toBe(true);
  });

  it("ends when the pod resets the connection", async () => {
    const ca = readFileSync(join(server.dir, "ca.crt"));
    const headers = { connection: "Upgrade", upgrade: "echo" };
    const to = {
      host: "127.0.0.1",
      port: server.ports.rest,
      agent: false,
      ca,
      ...readKeyPair(server.dir, "admin"),
      headers,
    };
    for (const name of ["web", `https:web:${securePort}`]) {
      const request = httpsRequest({ ...to, path: `${PODS}/${name}/proxy/reset` }).end();
      const [, socket] = (await once(request, "upgrade")) as [IncomingMessage, Socket];
      socket.on("error", () => undefined);
      socket.write("x");
      await once(socket.resume(), "close");
    }
    expect(await send("GET", `${PODS}/none/proxy/`)).toMatchObject({ code: 404 });
  });

  it("ends when the client disconnects", async () => {
    const closed = new Promise((resolve) => {
      respond = (request, response) => {
        request.socket.once("close", resolve);
        response.write("first");
      };
    });
    const ca = readFileSync(join(server.dir, "ca.crt"));
    const to = { host: "127.0.0.1", port: server.ports.rest, agent: false, ca, ...readKeyPair(server.dir, "admin") };
    const request = httpsRequest({ ...to, path: `${PODS}/web/proxy/` }).end();
    const [response] = (await once(request, "response")) as [IncomingMessage];
    await once(response, "data");
    response.on("error", () => undefined);
    request.destroy();
    await closed;
  });
});

it("serves another user while one holds its share of a node's connections, and releases them", async () => {
  await create("/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings", {
    apiVersion: "rbac.authorization.k8s.io/v1",
    metadata: { name: "other" },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" },
    subjects: [{ kind: "User", name: "system:kube-scheduler" }],
  });
  const held: ServerResponse[] = [];
  respond = ({ url }, response) => void (url === "/hold" ? held.push(response) : response.end());
  const codeFor = async (as: string) => (await send("GET", `${PODS}/web/proxy/`, { as })).code;
  const tls = { ca: readFileSync(join(server.dir, "ca.crt")), ...readKeyPair(server.dir, "scheduler") };
  const session = connectHttp2(`https://127.0.0.1:${server.ports.rest}`, tls);
  const flood = Array.from({ length: 128 }, () => text(session.request({ ":path": `${PODS}/web/proxy/hold` })));
  await expect.poll(() => held).toHaveLength(128);
  // The end of the other user's request must not reset the count.
  expect([await codeFor("admin"), await codeFor("scheduler")]).toEqual([200, 429]);
  held.pop()!.end();
  await expect.poll(() => codeFor("scheduler")).toBe(200);
  for (const response of held) response.end();
  await Promise.all(flood);
  session.close();
});
