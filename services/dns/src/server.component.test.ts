import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { type Service, parseIpv4, parsePort } from "@trireme/api";
import { DNS_ALIASES, type StubDomain } from "@trireme/contracts";
import { createRegistry, silentLogger } from "@trireme/telemetry";
import { decode, encode } from "dns-packet";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { RCODE, parseQuery, responseWithCode } from "./message.ts";
import { DnsMetrics } from "./metrics.ts";
import { DnsServer } from "./server.ts";
import { Forwarder, stubServersOf, withLength } from "./forwarder.ts";
import type { Zone } from "./zone.ts";
import { buildZone } from "./zone.ts";

// Goal: the server responds over UDP and TCP and forwards other names. Method: a real server on loopback, and a socket
// as the upstream server.

const HOST = "127.0.0.1";
const STRANGER = "127.0.0.66";
const PODS: Record<string, string> = { "127.0.0.2": "shop", "127.0.0.3": "blog" };
const OTHER_NODE = "127.0.0.4";
const registry = createRegistry({ processMetrics: false });
const service: Service = { metadata: { name: "web", namespace: "default" }, spec: { clusterIP: "10.96.0.9" } };
let zone: Zone | undefined;
let port = 0;
let server: DnsServer;
const upstream = createSocket("udp4");
/** Names that the upstream server was queried for. */
const forwarded: string[] = [];

async function freePort(): Promise<number> {
  const probe = createServer();
  await new Promise<void>((resolve) => probe.listen(0, HOST, resolve));
  const { port: found } = probe.address() as AddressInfo;
  await new Promise((resolve) => probe.close(resolve));
  return found;
}

const queryFor = (name: string): Buffer =>
  encode({ type: "query", id: 77, flags: 256, questions: [{ name, type: "A" }] });
const at = (port: number) => ({ address: parseIpv4(HOST)!, port: parsePort(port)! });
const now = (): number => performance.now();
const rcode = (bytes: Buffer): number => bytes[3]! & 15;

function queryUdp(bytes: Buffer, address = HOST): Promise<Buffer> {
  return new Promise((resolve) => {
    const socket = createSocket("udp4").bind(0, address);
    socket.on("message", (message) => {
      socket.close();
      resolve(message);
    });
    socket.send(bytes, port, HOST);
  });
}

function queryTcp(...messages: Buffer[]): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, HOST);
    let received = Buffer.alloc(0);
    socket.on("data", (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      if (received.length >= 2 && received.length >= received.readUInt16BE(0) + 2) {
        socket.destroy();
        resolve(received.subarray(2));
      }
    });
    socket.on("error", reject);
    // Send the data in two chunks, since TCP may split a message.
    const all = Buffer.concat(messages);
    socket.write(all.subarray(0, 5));
    setTimeout(() => socket.write(all.subarray(5)), 10);
  });
}

beforeAll(async () => {
  upstream.on("message", (bytes, from) => {
    const query = parseQuery(bytes)!;
    forwarded.push(query.question.name);
    const record = { name: query.question.name, type: "A", ttl: 60, data: "192.0.2.1" } as const;
    const packet = { ...responseWithCode(query, RCODE.NOERROR), answers: [record] };
    upstream.send(encode(packet), from.port, from.address);
  });
  await new Promise<void>((resolve) => upstream.bind(0, HOST, resolve));
  port = await freePort();
  server = new DnsServer({
    isClient: (address) => address !== STRANGER,
    namespaceOf: (address) => PODS[address],
    address: HOST,
    port,
    zone: () => zone,
    forwarder: new Forwarder([at(upstream.address().port)], now),
    metrics: new DnsMetrics(registry, "dns://test", "cluster.local"),
    log: silentLogger,
  });
  await server.start();
});
afterAll(async () => {
  await server.stop();
  upstream.close();
});

describe("DnsServer", () => {
  it("returns SERVFAIL before the first list, then responds over both protocols", async () => {
    const query = queryFor("web.default.svc.cluster.local");
    expect(rcode(await queryUdp(query))).toBe(RCODE.SERVFAIL);
    zone = buildZone("cluster.local", [service], [], 1);
    for (const bytes of [await queryUdp(query), await queryTcp(withLength(query))]) {
      const packet = decode(bytes);
      expect([packet.id, packet.answers?.map((a) => "data" in a && a.data)]).toEqual([77, ["10.96.0.9"]]);
    }
  });

  it("forwards other names and restores the client's id", async () => {
    const response = decode(await queryUdp(queryFor("example.org")));
    expect([response.id, response.questions?.[0]?.name]).toEqual([77, "example.org"]);
  });

  it("caches their responses for all protocols", async () => {
    forwarded.length = 0;
    const query = queryFor("cached.example.org");
    const responses = [await queryUdp(query), await queryUdp(query), await queryTcp(withLength(query))];
    expect(responses.map((bytes) => decode(bytes).answers?.length)).toEqual([1, 1, 1]);
    expect(forwarded).toEqual(["cached.example.org"]);
  });

  it("returns the addresses of an ExternalName Service's target", async () => {
    const spec = { type: "ExternalName", externalName: "target.example.org" };
    zone = buildZone("cluster.local", [service, { metadata: { name: "ext", namespace: "default" }, spec }], [], 2);
    const { answers } = decode(await queryUdp(queryFor("ext.default.svc.cluster.local")));
    expect(answers?.map((answer) => "data" in answer && answer.data)).toEqual(["target.example.org", "192.0.2.1"]);
  });

  it("responds to a client before the earlier queries of another, and then to all of those", async () => {
    const query = queryFor("web.default.svc.cluster.local");
    const busy = createSocket("udp4").bind(0, "127.0.0.2");
    const other = createSocket("udp4").bind(0, "127.0.0.3");
    await Promise.all([once(busy, "listening"), once(other, "listening")]);
    const order: string[] = [];
    busy.on("message", () => order.push("busy"));
    other.on("message", () => order.push("other"));
    for (let i = 0; i < 150; i++) busy.send(query, port, HOST);
    other.send(query, port, HOST);
    await vi.waitFor(() => expect(order).toHaveLength(151), { timeout: 10_000 });
    for (const socket of [busy, other]) socket.close();
    expect(order.indexOf("other")).toBeLessThan(140);
  });

  it("responds to many queries in each iteration of a slow event loop", async () => {
    const socket = createSocket("udp4");
    let responses = 0;
    socket.on("message", () => responses++);
    for (let i = 0; i < 150; i++) socket.send(queryFor("web.default.svc.cluster.local"), port, HOST);
    for (let iteration = 0; iteration < 100; iteration++) {
      if (responses === 150) break;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
      await nextTurn();
    }
    socket.close();
    expect(responses).toBe(150);
  });

  it("accepts TCP clients while another one has the maximum number of connections", async () => {
    const idle = Array.from({ length: 400 }, () => connect(port, HOST).resume());
    for (const socket of idle) socket.on("error", () => undefined);
    await Promise.all(idle.slice(0, 144).map((socket) => once(socket, "close")));
    const query = queryFor("web.default.svc.cluster.local");
    expect(decode(await queryTcp(withLength(query))).id).toBe(77);
    for (const socket of idle) socket.destroy();
  });

  it("ignores invalid messages", async () => {
    const socket = createSocket("udp4");
    await new Promise((resolve) => socket.send("garbage", port, HOST, resolve));
    socket.close();
    expect(rcode(await queryUdp(queryFor("nope.default.svc.cluster.local")))).toBe(RCODE.NXDOMAIN);
    expect(await registry.render()).toContain('coredns_dns_responses_total{server="dns://test"');
  });
});

describe("Forwarder", () => {
  const bytes = queryFor("example.org");
  const forward = (forwarder: Forwarder, protocol: "udp" | "tcp", source = HOST): Promise<Buffer> =>
    forwarder.forward(parseQuery(bytes)!, bytes, protocol, source);

  it("fails quickly if no server listens", async () => {
    const closed = await freePort();
    await expect(forward(new Forwarder([at(closed)], now), "tcp")).rejects.toThrow("no upstream");
    await expect(forward(new Forwarder([], now), "udp")).rejects.toThrow("no upstream");
  });

  it("forwards to an IPv6 server", async () => {
    const socket = createSocket("udp6");
    socket.on("message", (query, { address, port: from }) => socket.send(query, from, address));
    await once(socket.bind(0, "::1"), "listening");
    const forwarder = new Forwarder([{ ...at(socket.address().port), address: "::1" }], now);
    expect(rcode(await forward(forwarder, "udp").finally(() => socket.close()))).toBe(RCODE.NOERROR);
  });

  it("uses the servers of the smallest stub domain", async () => {
    const domain = (name: string, port: number): StubDomain => ({ domain: name, servers: [at(port)] });
    const domains = [domain("example.org", 1), domain("corp.example.org", 2)];
    const port = (name: string): unknown => stubServersOf(domains, name)?.[0]?.port;
    expect([port("a.Corp.example.org."), port("corp.example.org"), port("example.org")]).toEqual([2, 2, 1]);
    expect([port("org"), port("notexample.org")]).toEqual([undefined, undefined]);
    const forwarder = new Forwarder([], now);
    forwarder.setStubDomains([domain("org", upstream.address().port)]);
    expect(rcode(await forward(forwarder, "udp"))).toBe(RCODE.NOERROR);
  });

  it("does not forward to the cluster DNS itself", async () => {
    const { port } = upstream.address();
    const forwarder = new Forwarder([], now, (address) => address === HOST);
    forwarder.setStubDomains([{ domain: "org", servers: [at(port)] }]);
    await expect(forward(forwarder, "udp")).rejects.toThrow("no upstream");
  });

  it("drops a query of the client with the most when there are too many", async () => {
    // An upstream that answers over UDP, and accepts TCP connections but never answers on them.
    const silent = createServer();
    await new Promise<void>((done) => void silent.listen(0, HOST, done));
    const { port } = silent.address() as AddressInfo;
    const upstream = createSocket("udp4").bind(port, HOST);
    upstream.on("message", (message, from) => upstream.send(message, from.port, from.address));
    const forwarder = new Forwarder([at(port)], now);
    const flood = Array.from({ length: 512 }, () =>
      forward(forwarder, "tcp", "10.244.0.2").catch((error: Error) => error.message),
    );
    expect(await forward(forwarder, "udp", "10.244.0.3")).toBeInstanceOf(Buffer);
    const results = await Promise.all(flood);
    expect(results.filter((result) => result === "too many forwarded queries")).toHaveLength(1);
    upstream.close();
    silent.close();
  });
});

it("sends nothing to a stranger, over UDP or TCP", async () => {
  const query = queryFor("stranger.example");
  const received: Buffer[] = [];
  await using udp = createSocket("udp4", (bytes) => received.push(bytes));
  await once(udp.bind(0, STRANGER), "listening");
  await new Promise((resolve) => udp.send(query, port, HOST, resolve));
  const tcp = connect({ port, host: HOST, localAddress: STRANGER });
  tcp.on("data", (bytes: Buffer) => received.push(bytes) && tcp.destroy()).write(withLength(query));
  await new Promise((resolve) => tcp.on("error", resolve).on("close", resolve));
  // Queries are served in turn, so a response to the stranger would precede this one.
  await queryUdp(queryFor("member.example"));
  expect(received).toEqual([]);
  expect(forwarded).not.toContain("stranger.example");
});

describe("the names of the tenant shop", () => {
  const [ofShop, ofBlog] = Object.keys(PODS) as [string, string];
  const db = (namespace: string, clusterIP: string): Service => ({
    metadata: { name: "db", namespace, annotations: { [DNS_ALIASES]: "payments.example" } },
    spec: { clusterIP },
  });

  /** Returns the first address of a name, as the resolver of a pod finds it. */
  async function search(name: string, source: string): Promise<unknown> {
    for (const suffix of [`.${PODS[source] ?? "blog"}.svc.cluster.local`, ".svc.cluster.local", ".cluster.local", ""]) {
      const [answer] = decode(await queryUdp(queryFor(name + suffix), source)).answers ?? [];
      if (answer?.type === "A") return answer.data;
    }
    return undefined;
  }

  beforeAll(() => {
    const tenants = { has: (one: string) => one === "shop", admits: (one: string, client: string) => one === client };
    zone = buildZone("cluster.local", [db("shop", "10.96.0.1"), db("wiki", "10.96.0.2")], [], 1, undefined, tenants);
  });

  it.each([
    ["payments.example.shop", ofBlog, "192.0.2.1"],
    ["DB.Shop", ofBlog, "192.0.2.1"],
    ["db.shop.svc.cluster.local", ofBlog, "10.96.0.1"],
    ["payments.example", ofShop, "10.96.0.1"],
    ["db.shop", ofShop, "10.96.0.1"],
    ["db.shop", HOST, "10.96.0.1"],
    ["db.wiki", ofShop, "10.96.0.2"],
    ["db.wiki.svc.cluster.local", ofBlog, "10.96.0.2"],
  ])("hide no name of the internet: %s from %s is %s", async (name, source, address) => {
    expect(await search(name, source)).toBe(address);
  });

  it("reach another node later than the response of that node's own server", async () => {
    const query = queryFor("db.shop.svc.cluster.local");
    const codes: number[] = [];
    await Promise.all([OTHER_NODE, ofBlog].map(async (source) => codes.push(rcode(await queryUdp(query, source)))));
    expect(codes).toEqual([RCODE.NXDOMAIN, RCODE.NOERROR]);
  });
});
