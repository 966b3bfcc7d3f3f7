// Goal: no client ends a server's process by aborting a request. Method: the real servers run in this process, where
// an unhandled error or rejection fails the run. Only the container runtime and the pod are fakes.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect, createServer as createTcpServer } from "node:net";
import { connect as connectTls } from "node:tls";
import { gzipSync } from "node:zlib";
import { systemClock } from "@trireme/base";
import { WATCHES_PATH, WATCH_PROTOCOL } from "@trireme/contracts";
import { issue, readKeyPair } from "@trireme/pki";
import * as etcd from "@trireme/proto/etcdserverpb/rpc";
import * as api from "@trireme/proto/trireme/api/v1/manifest";
import { OpenRequest } from "@trireme/proto/trireme/store/v1/session";
import { createRegistry, silentLogger as log } from "@trireme/telemetry";
import { memoryTmpdir } from "@trireme/fixtures";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { podNamed } from "../../services/apiserver/testing/fixture.ts";
import {
  AGENT_ADDRESS,
  type ServerFixture,
  sendTo,
  startServer,
} from "../../services/apiserver/testing/server-fixture.ts";
import { Forwarder as Balancer } from "../../services/balancer/src/forwarder.ts";
import { Forwarder, withLength } from "../../services/dns/src/forwarder.ts";
import { queryOf } from "../../services/dns/src/message.ts";
import { DnsMetrics } from "../../services/dns/src/metrics.ts";
import { DnsServer } from "../../services/dns/src/server.ts";
import { buildZone } from "../../services/dns/src/zone.ts";
import { GrpcServer, type GrpcServerOptions } from "../../services/node-agent/src/node/server/grpc-server.ts";
import type * as Dial from "../../services/node-agent/src/node/streams/dial.ts";
import { StoreHarness } from "../../services/state-store/testing/app-harness.ts";
import { type Endpoint, type Request, abortRepeatedly, resetAtOnce } from "./aborting-client.ts";

const HOST = "127.0.0.1";
const BASE = "/api/v1/namespaces/default";
const POD = `${BASE}/pods/web`;
/** Large enough to be compressed, and to be written in several slices. */
const TEXT = `${randomBytes(15_000).toString("base64").replaceAll(/.{20}/g, "$&".repeat(7))}the end`;
const END = /the end/;
const GZIP = { "accept-encoding": "gzip" };
const SPDY = { connection: "Upgrade", upgrade: "SPDY/3.1", "x-stream-protocol-version": "v4.channel.k8s.io" };

// An agent refuses to dial loopback, where the pod of this test listens.
vi.mock("../../services/node-agent/src/node/streams/dial.ts", async (original) => {
  const dial = await original<typeof Dial>();
  const serveDial: typeof dial.serveDial = (call, pods) =>
    dial.serveDial(call, pods, (open) => Object.assign(open, { address: HOST, port: portOf(pod), podUid: "" }));
  return { ...dial, serveDial };
});

const page = gzipSync(TEXT);
const pod = createServer((request, response) => {
  if (request.url !== "/page") request.resume().on("end", () => response.end(TEXT));
  else response.writeHead(200, { "content-type": "text/html", "content-encoding": "gzip" }).end(page);
}).on("upgrade", (_request, socket) => {
  socket.on("error", () => undefined).resume();
  socket.end(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n${TEXT}`);
});
const runtime = createTcpServer((socket) => socket.on("error", () => undefined).pipe(socket));
const portOf = (server: { address(): unknown }): number => (server.address() as AddressInfo).port;

beforeAll(async () => {
  for (const server of [pod, runtime]) await once(server.listen(0, HOST), "listening");
  return () => [pod, runtime].forEach((server) => server.close());
});

function http1(path: string, headers: object = {}, body = ""): string {
  const all = Object.entries({ host: HOST, ...(body && { "content-length": body.length }), ...headers });
  return `${body ? "POST" : "GET"} ${path} HTTP/1.1\r\n${all.map((one) => `${one.join(": ")}\r\n`).join("")}\r\n${body}`;
}

function webSocket(path: string, protocol: string): string {
  const own = { "sec-websocket-version": 13, "sec-websocket-key": `${"A".repeat(22)}==` };
  return http1(path, { connection: "Upgrade", upgrade: "websocket", "sec-websocket-protocol": protocol, ...own });
}

interface Codec {
  create(fields: object): unknown;
  encode(message: never): { finish(): Uint8Array };
}

/** Without `until`, a call runs until its first message. */
function grpc(path: string, codec: Codec, fields: object, more: Partial<Request> = {}): [string, Request] {
  const bytes = Buffer.concat([Buffer.alloc(5), codec.encode(codec.create(fields) as never).finish()]);
  bytes.writeUInt32BE(bytes.length - 5, 1);
  const headers = { ":method": "POST", ":path": `/${path}`, "content-type": "application/grpc", te: "trailers" };
  return [path, { headers, bytes, until: /}./s, ...more }];
}

describe("the apiserver and the agent", () => {
  let server: ServerFixture;
  let agent: GrpcServer;
  const tlsOf = (name: string) => ({ ca: readFileSync(`${server.dir}/ca.crt`), ...readKeyPair(server.dir, name) });
  const at = (port: keyof ServerFixture["ports"]): Endpoint => ({ port: server.ports[port]!, tls: tlsOf("admin") });
  const configMap = (name: string) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { TEXT } });

  beforeAll(async () => {
    server = await startServer();
    const read = async function* (): AsyncGenerator<Buffer> {
      for (const line of TEXT.match(/.{1,20000}/g)!) yield Buffer.from(line);
    };
    const headers = Object.entries(SPDY).map(([name, value]) => ({ name, value }));
    const open = async () => ({ status: 101, headers, socket: connect(portOf(runtime), HOST), head: Buffer.alloc(0) });
    const options = {
      address: AGENT_ADDRESS,
      port: 10_251,
      tls: tlsOf("node"),
      logs: { read },
      streams: { open },
      log,
    };
    agent = new GrpcServer(options as unknown as GrpcServerOptions);
    await agent.start();
    const addresses = [{ type: "InternalIP", address: AGENT_ADDRESS }];
    const status = { addresses, conditions: [{ type: "Ready", status: "True" }] };
    const web = podNamed("web", { nodeName: "node1" });
    for (const [method, path, body] of [
      ["POST", "/api/v1/nodes", { metadata: { name: "node1" }, status }],
      ["POST", `${BASE}/configmaps`, configMap("large")],
      ["POST", `${BASE}/pods`, web],
      ["PUT", `${POD}/status`, { ...web, status: { phase: "Running", podIP: "10.244.0.7" } }],
    ] as const) {
      const { status: code, text } = await sendTo(server.dir, server.ports.rest, path, { method, body });
      expect(code, text).toBeLessThan(300);
    }
  });
  afterAll(async () => {
    agent.stop();
    await server.stop();
  });

  describe.each<[string, string, RegExp, object?, string?]>([
    ["an object", `${BASE}/configmaps/large`, END],
    ["a compressed object", `${BASE}/configmaps/large`, /gzip.{15000}/s, GZIP],
    ["a list", `${BASE}/configmaps`, END],
    ["a compressed list", `${BASE}/configmaps`, /gzip.{15000}/s, GZIP],
    ["a watch", `${BASE}/configmaps?watch=1`, END],
    ["a write", `${BASE}/configmaps?dryRun=All`, END, {}, JSON.stringify(configMap("new"))],
    ["a rejected write", "/missing", /404/, {}, TEXT],
    ["a log", `${POD}/log`, END],
    ["a proxied upload", `${POD}/proxy/`, END, {}, TEXT],
    ["a rewritten page", `${POD}/proxy/page`, END],
  ])("%s", (_, path, until, more = {}, bytes = "") => {
    const headers = { ":method": bytes ? "POST" : "GET", ":path": path, ...more };
    it("over HTTP/1.1", () => abortRepeatedly(at("rest"), { bytes: http1(path, more, bytes), until }));
    it("over HTTP/2", () => abortRepeatedly(at("rest"), { headers, until, ...(bytes && { bytes }) }));
  });

  it.each([
    ["exec over SPDY", http1(`${POD}/exec?command=sh&stdout=1`, SPDY), / 101 /],
    ["a forwarded port", http1(`${POD}/portforward`, SPDY) + TEXT, END],
    ["exec over a WebSocket", webSocket(`${POD}/exec?command=sh&stdout=1`, "v5.channel.k8s.io"), / 101 /],
    ["a log over a WebSocket", webSocket(`${POD}/log`, "binary.k8s.io"), END],
    ["the socket of the web interface", webSocket(WATCHES_PATH, WATCH_PROTOCOL), / 101 /],
    ["a proxied upgrade", http1(`${POD}/proxy/`, SPDY), END],
    ["a rejected upgrade", http1("/missing", SPDY), / 404 /],
    ["pipelined requests", http1(`${BASE}/configmaps`, GZIP) + http1(`${POD}/log`), END],
  ])("%s", (_, bytes, until) => abortRepeatedly(at("rest"), { bytes, until }));

  it.each([
    ["an upgrade", http1("/version", SPDY)],
    ["CONNECT", "CONNECT a:1 HTTP/1.1\r\nhost: a\r\n\r\n"],
  ])("closes a connection on which %s interrupts a response", async (_, second) => {
    const socket = connectTls({ host: HOST, port: server.ports.rest, ca: tlsOf("admin").ca });
    socket
      .on("error", () => undefined)
      .resume()
      .write(http1("/version") + second);
    await expect.poll(() => socket.closed).toBe(true);
  });

  it("streams that are reset with their headers", async () => {
    const ofAgent = { host: AGENT_ADDRESS, port: 10_251, tls: tlsOf("apiserver-client") };
    for (const endpoint of [at("rest"), at("grpc"), ofAgent]) await resetAtOnce(endpoint);
  });

  const service = "trireme.api.v1.ManifestService";
  const target = { namespace: "default", pod: "web", resource: { version: "v1", resource: "configmaps" } };
  const manifest = Buffer.from(JSON.stringify(configMap("new")));
  it.each([
    grpc(`${service}/Apply`, api.ApplyRequest, { ...target, manifest, fieldManager: "test", dryRun: true }),
    grpc(`${service}/List`, api.ListRequest, target, { until: END }),
    grpc(`${service}/Watch`, api.WatchRequest, target, { until: END }),
    grpc(`${service}/Logs`, api.LogsRequest, target, { until: END }),
    grpc(
      `${service}/Exec`,
      api.ExecRequest,
      { message: { $case: "open", value: { ...target, command: ["sh"] } } },
      { isOpen: true },
    ),
    grpc(
      `${service}/PortForward`,
      api.PortForwardRequest,
      { message: { $case: "open", value: { ...target, port: 80 } } },
      { isOpen: true },
    ),
  ])("%s", (_, request) => abortRepeatedly(at("grpc"), request));

  it("metrics", () => abortRepeatedly(at("metrics"), { bytes: http1("/metrics"), until: /# HELP/ }));

  it.each(["rest", "grpc", "metrics"] as const)("a TLS handshake on the %s port", async (name) => {
    const client = connectTls({ host: HOST, port: portOf(runtime) }).on("error", () => undefined);
    const [bytes] = (await once((await once(runtime, "connection"))[0], "data")) as [Buffer];
    client.destroy();
    await abortRepeatedly({ port: at(name).port }, { bytes, until: /^.{500}/s });
  });
});

describe("the store", () => {
  let client: Endpoint;
  let metrics: Endpoint;

  beforeAll(async () => {
    const harness = await StoreHarness.create(memoryTmpdir(), systemClock);
    const config = await harness.config("a", HOST);
    await harness.start(config);
    const tls = harness.files(await issue({ ca: harness.ca, cn: "operator", o: "trireme:operators", client: true }));
    client = { port: config.clientPort, tls };
    metrics = { port: config.metricsPort, tls };
    return () => harness.close();
  });

  const key = Buffer.from("key");
  const open = { isOpen: true };
  it.each([
    grpc("etcdserverpb.KV/Put", etcd.PutRequest, { key, value: Buffer.from(TEXT.slice(-20_000)) }),
    grpc("etcdserverpb.KV/Range", etcd.RangeRequest, { key }),
    grpc(
      "etcdserverpb.Watch/Watch",
      etcd.WatchRequest,
      { requestUnion: { $case: "createRequest", value: { key, startRevision: 1n } } },
      open,
    ),
    grpc("etcdserverpb.Lease/LeaseKeepAlive", etcd.LeaseKeepAliveRequest, { ID: 1n }, open),
    grpc("etcdserverpb.Maintenance/Snapshot", etcd.SnapshotRequest, {}),
    grpc(
      "trireme.store.v1.SessionService/Open",
      OpenRequest,
      { requests: [{ request: { $case: "range", value: { key } } }] },
      open,
    ),
  ])("%s", (_, request) => abortRepeatedly(client, request));

  it("streams that are reset with their headers", () => resetAtOnce(client));

  it("metrics", () => abortRepeatedly(metrics, { bytes: http1("/metrics"), until: /# HELP/ }));
});

it("the balancer", async () => {
  const targets = () => [{ key: "pod", host: HOST, port: portOf(pod) }];
  const balancer = new Balancer({ targets, connectTimeoutMs: 30_000 });
  onTestFinished(() => balancer.close());
  await abortRepeatedly({ port: await balancer.listen(0, HOST) }, { bytes: http1("/", {}, TEXT), until: END });
});

it("DNS over TCP", async () => {
  const probe = createTcpServer().listen(0, HOST);
  await once(probe, "listening");
  const port = portOf(probe);
  await once(probe.close(), "close");
  const zone = buildZone("cluster.local", [], [], 1);
  const metrics = new DnsMetrics(createRegistry({ processMetrics: false }), "dns://test", "cluster.local");
  const forwarder = new Forwarder([], () => performance.now());
  const server = new DnsServer({
    address: HOST,
    port,
    isClient: () => true,
    zone: () => zone,
    forwarder,
    metrics,
    log,
  });
  await server.start();
  onTestFinished(() => server.stop());
  const names = [...Array<string>(20).fill("a.cluster.local"), "last.example"];
  const bytes = Buffer.concat(names.map((name) => withLength(queryOf({ name, type: "A" }))));
  await abortRepeatedly({ port }, { bytes, until: /last/ });
});
