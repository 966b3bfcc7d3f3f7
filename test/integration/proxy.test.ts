// Goal: an invalid object does not affect the rules of others. Method: the Service proxy runs in a network namespace
// with invalid Services and EndpointSlices, which the API would have rejected. The test reads the
// kernel's tables. Goal: an update changes only the Services that have changed. Method: a client connects to a Service
// with session affinity while others are created and deleted.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { ANNOUNCED, announcedBy } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

const HARNESS = fileURLToPath(new URL("proxy-harness.ts", import.meta.url));
const NETNS = `trireme-proxy-${process.pid}`;
const ip = (...args: string[]): string => execFileSync("ip", args, { encoding: "utf8" });

let child: ChildProcess;
let messages: { ready?: boolean; synced?: boolean; health?: object; event?: string[] }[] = [];
let onMessage: () => void = () => undefined;

async function until(condition: string, isTrue: () => boolean): Promise<void> {
  for (const deadline = Date.now() + 30_000; !isTrue();) {
    expect(Date.now(), `${condition}: ${JSON.stringify(messages.slice(-5))}`).toBeLessThan(deadline);
    await new Promise<void>((resolve) => {
      onMessage = resolve;
      setTimeout(resolve, 500);
    });
  }
}

beforeAll(async () => {
  ip("netns", "add", NETNS);
  child = spawn("ip", ["netns", "exec", NETNS, process.execPath, HARNESS], { stdio: ["pipe", "pipe", "inherit"] });
  createInterface({ input: child.stdout! }).on("line", (line) => {
    messages.push(JSON.parse(line));
    onMessage();
  });
  await until("start", () => messages.length > 0);
});
afterAll(async () => {
  const ended = once(child, "exit");
  child.stdin!.end();
  await ended;
  ip("netns", "del", NETNS);
});

const service = (name: string, spec: object, more: object = {}): object => ({
  metadata: { name, namespace: "default", uid: name, creationTimestamp: "2026-01-01T00:00:00Z" },
  spec: { ports: [{ port: 80, protocol: "TCP" }], ...spec },
  ...more,
});
const slice = (name: string, endpoints: object[], ports: object[] = [{ port: 8080, protocol: "TCP" }]): object => ({
  metadata: { name, namespace: "default", labels: { "kubernetes.io/service-name": name } },
  addressType: "IPv4",
  endpoints,
  ports,
});

it("applies the rules of a valid Service despite invalid objects", async () => {
  const text = "192.0.2.7 } ; flush ruleset\n";
  const ingress = [{ ip: "::1" }, { ip: "10.96.0.50" }, { ip: text }, { hostname: "x" }, {}];
  const bad = [
    service("a-ipv6", { clusterIP: "10.96.0.2", externalIPs: ["2001:db8::1"] }),
    service("a-twice", { clusterIP: "10.96.0.3", externalIPs: ["192.0.2.7", "192.0.2.7"] }),
    service("a-same", { clusterIP: "10.96.0.4", externalIPs: ["192.0.2.7"] }),
    service("a-other", {
      clusterIP: "10.96.0.5",
      externalIPs: ["10.96.0.50", "10.96.0.1", "127.0.0.1", "0.0.0.0", text],
    }),
    service("a-clusterip", { clusterIP: "10.96.0.50" }),
    service("a-no-address", { clusterIP: text }),
    service("a-headless", { clusterIP: "None", externalIPs: ["192.0.2.8"] }),
    service("a-external", { type: "ExternalName", externalName: text, ports: undefined }),
    service("a-ports", {
      clusterIP: "10.96.0.6",
      ports: [
        { name: text, port: 80, nodePort: 30_080 },
        { name: "b", port: 80, nodePort: 30_080 },
        { name: "c", port: 0 },
        { name: "d", port: 99_999, nodePort: 99_999 },
        { name: "e", port: 5, protocol: "SCTP" },
        { name: "f", port: 5, protocol: "ICMP" },
      ],
    }),
    service("a-lb", { clusterIP: "10.96.0.7", type: "LoadBalancer" }, { status: { loadBalancer: { ingress } } }),
    service("a-slices", { clusterIP: "10.96.0.8", sessionAffinity: "ClientIP" }),
  ];
  const addresses = [
    ["127.0.0.1"],
    ["::1"],
    [text],
    ["224.0.0.1"],
    [],
    ["10.244.1.9"],
    ["10.244.1.9"],
    ["example.com"],
  ];
  const good = service("web", { clusterIP: "10.96.0.50", ports: [{ port: 80, nodePort: 30_080 }] });
  (good as { metadata: { creationTimestamp: string } }).metadata.creationTimestamp = "2025-01-01T00:00:00Z";
  const many = Array.from({ length: 3000 }, (_, i) => ({ addresses: [`10.244.${2 + (i >> 8)}.${i & 255}`] }));
  const slices = [
    slice("web", [{ addresses: ["10.244.1.2"] }]),
    slice("a-slices", [...addresses.map((list) => ({ addresses: list })), {}, ...many]),
    slice("a-ipv6", [{ addresses: ["10.244.1.3"] }], [{ port: 0 }, { port: 70_000, name: "x" }, {}]),
  ];
  child.stdin!.write(`${JSON.stringify({ services: [...bad, good], slices })}\n`);
  await until("rules", () => messages.some(({ synced }) => synced === true));
  const map = (name: string): string => nft("list", "map", "ip", "trireme-proxy", name);
  expect(map("service-addresses")).toContain("10.96.0.50 ");
  expect(map("service-node-ports")).toContain("30080");
  expect(map("service-addresses")).toContain("10.96.0.8 ");
  await until("events", () => messages.some(({ event }) => event?.[0] === "a-ipv6"));
  const events = messages.flatMap(({ event }) => (event === undefined ? [] : [event]));
  expect(events).toContainEqual([
    "a-ipv6",
    "ExternalAddressIgnored",
    'external address "2001:db8::1" is ignored: only IPv4 is supported',
  ]);
  expect(events.filter(([name]) => name === "web")).toEqual([]);
  messages = [];
});

const nft = (...args: string[]): string => ip("netns", "exec", NETNS, "nft", ...args);

async function update(services: object[], slices: object[]): Promise<void> {
  messages = [];
  child.stdin!.write(`${JSON.stringify({ services, slices })}\n`);
  await until("rules", () => messages.some(({ synced }) => synced === true));
}

const sticky = service("web", {
  clusterIP: "10.96.0.50",
  sessionAffinity: "ClientIP",
  sessionAffinityConfig: { clientIP: { timeoutSeconds: 600 } },
});
const targets = (...ips: string[]): object =>
  slice(
    "web",
    ips.map((address) => ({ addresses: [address] })),
  );

it("the clients of a Service with session affinity are kept when rules change", async () => {
  await update([sticky], [targets("10.244.1.2", "10.244.1.3")]);
  const [name] = /clients-[0-9a-f]+/.exec(nft("list", "table", "ip", "trireme-proxy"))!;
  nft("add", "element", "ip", "trireme-proxy", name, "{ 192.0.2.99 timeout 10m }");
  const expectClient = (): void => {
    expect(nft("list", "set", "ip", "trireme-proxy", name)).toMatch(/192\.0\.2\.99 timeout 10m expires [59]m/);
  };
  await update([sticky], [targets("10.244.1.2", "10.244.1.3", "10.244.1.4")]);
  expectClient();
  // Modify the table externally, so that the next update has to replace it.
  nft("delete", "element", "ip", "trireme-proxy", "hairpins", "{ 10.244.1.4 . 10.244.1.4 }");
  nft("add", "chain", "ip", "trireme-proxy", "foreign");
  await update([sticky], [targets("10.244.1.2", "10.244.1.3")]);
  expect(nft("list", "table", "ip", "trireme-proxy")).not.toContain("chain foreign");
  expectClient();
});

describe("connections", () => {
  const NEIGHBOUR = `${NETNS}-n`;
  const inside = (...args: string[]): string => ip("netns", "exec", NETNS, ...args);
  /** Returns the address of the backend that responded, or an empty string on timeout. */
  const connect = (netns: string, address: string, isBlocked = false, port = 80): string =>
    ip(
      "netns",
      "exec",
      netns,
      "bash",
      "-c",
      `timeout ${isBlocked ? 1 : 30} bash -c 'cat < /dev/tcp/${address}/${port}' || true`,
    );
  const addresses = Array.from({ length: 8 }, (_, i) => `10.244.1.${i + 2}`);
  let server: ChildProcess;

  beforeAll(async () => {
    inside("ip", "link", "set", "lo", "up");
    for (const address of [...addresses, "10.244.1.99"]) inside("ip", "address", "add", address, "dev", "lo");
    inside("ip", "route", "add", "10.96.0.0/16", "dev", "lo", "src", "10.244.1.99");
    ip("netns", "add", NEIGHBOUR);
    ip("link", "add", "eth0", "netns", NETNS, "type", "veth", "peer", "name", "eth0", "netns", NEIGHBOUR);
    for (const [netns, address] of [
      [NETNS, "192.0.2.21/24"],
      [NEIGHBOUR, "192.0.2.99/24"],
    ] as const) {
      ip("-n", netns, "address", "add", address, "dev", "eth0");
      ip("-n", netns, "link", "set", "eth0", "up");
    }
    // A client that times out resets its connection.
    const script = `require("net").createServer((s) => s.on("error", () => s.destroy()).end(s.localAddress)).listen(8080, "0.0.0.0", () => console.log())`;
    server = spawn("ip", ["netns", "exec", NETNS, process.execPath, "-e", script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    await once(server.stdout!, "data");
  });
  afterAll(() => {
    server.kill();
    ip("netns", "del", NEIGHBOUR);
  });

  it("of a client reach the same target while 100 other Services come and go", async () => {
    const others = Array.from({ length: 100 }, (_, i) => service(`other-${i}`, { clusterIP: `10.96.1.${i}` }));
    const slices = others.map((_, i) => slice(`other-${i}`, [{ addresses: ["10.244.1.2"] }]));
    await update([sticky], [targets(...addresses)]);
    const first = connect(NETNS, "10.96.0.50");
    expect(addresses).toContain(first);
    for (const count of [100, 0, 50, 100, 0]) {
      await update([sticky, ...others.slice(0, count)], [targets(...addresses), ...slices.slice(0, count)]);
      expect(connect(NETNS, "10.96.0.50")).toBe(first);
    }
  });

  it("from a port that was last used with a dead endpoint reach its replacement", async () => {
    const web = service("reused", { clusterIP: "10.96.0.51" });
    const client = `net.connect({ host: "10.96.0.51", port: 80, localPort: 20000, timeout: 1000 }).on("timeout", process.exit).pipe(process.stdout)`;
    const fromSamePort = (): string => inside(process.execPath, "-e", client);
    // The neighbour does not forward, so it drops these packets.
    inside("ip", "route", "add", "10.244.9.9", "via", "192.0.2.99");
    ip("netns", "exec", NEIGHBOUR, "sysctl", "net.ipv4.ip_forward=0");
    await update([web], [slice("reused", [{ addresses: ["10.244.9.9"] }])]);
    expect(fromSamePort()).toBe("");
    await update([web], [slice("reused", [{ addresses: ["10.244.1.2"] }])]);
    await expect.poll(fromSamePort).toBe("10.244.1.2");
  });

  it("to a load balancer are limited to its source ranges", async () => {
    const status = { loadBalancer: { ingress: [{ ip: "192.0.2.21" }] } };
    for (const [range, expected] of [
      ["0.0.0.0/0", "10.244.1.2"],
      ["198.51.100.0/24", ""],
      ["192.0.2.1/24", "10.244.1.2"],
    ]) {
      const spec = { clusterIP: "10.96.0.51", type: "LoadBalancer", loadBalancerSourceRanges: [range] };
      await update([service("web", spec, { status })], [targets("10.244.1.2")]);
      expect(connect(NEIGHBOUR, "192.0.2.21", expected === ""), range).toBe(expected);
    }
  });

  it("reach an address of the pool while this node announces it", async () => {
    for (const [node, expected] of [
      ["n1", "10.244.1.2"],
      ["n2", ""],
      ["n1", "10.244.1.2"],
    ] as const) {
      const conditions = [{ type: ANNOUNCED, status: "True", message: announcedBy(node) }];
      const status = { loadBalancer: { ingress: [{ ip: "192.0.2.150" }] }, conditions };
      await update(
        [service("web", { clusterIP: "10.96.0.51", type: "LoadBalancer" }, { status })],
        [targets("10.244.1.2")],
      );
      const isAnnounced = (): boolean => inside("ip", "address", "show", "dev", "lo").includes("192.0.2.150/32");
      await until("announcement", () => isAnnounced() === (node === "n1"));
      ip("-n", NEIGHBOUR, "neighbour", "flush", "dev", "eth0");
      expect(connect(NEIGHBOUR, "192.0.2.150", expected === ""), node).toBe(expected);
    }
  });

  it("to an address of the pool reach the Service on port 22, and never a program of the node", async () => {
    const conditions = [{ type: ANNOUNCED, status: "True", message: announcedBy("n1") }];
    const status = { loadBalancer: { ingress: [{ ip: "192.0.2.151" }, { ip: "192.0.2.21" }] }, conditions };
    const spec = { clusterIP: "10.96.0.51", type: "LoadBalancer", ports: [{ port: 22 }] };
    await update([service("web", spec, { status })], [targets("10.244.1.2")]);
    await until("announcement", () => inside("ip", "address", "show", "dev", "lo").includes("192.0.2.151/32"));
    expect(connect(NEIGHBOUR, "192.0.2.151", false, 22)).toBe("10.244.1.2");
    expect(connect(NEIGHBOUR, "192.0.2.151", false, 8080)).toBe("");
    // The node's own address is within the pool's range.
    expect(connect(NEIGHBOUR, "192.0.2.21", false, 22)).toBe("");
    expect(connect(NEIGHBOUR, "192.0.2.21", false, 8080)).toBe("192.0.2.21");
  });

  it("over UDP follow the creation of the Service and a change of its target port", async () => {
    // Sends a datagram from a fixed port, and prints the port at which it arrives.
    const script = `for (const port of [7001, 7002]) dgram.createSocket("udp4").on("message", () => { console.log(port); process.exit(); }).bind(port);
      const client = dgram.createSocket("udp4").bind(20001, () => client.send("x", 53, "10.96.0.52"));
      setTimeout(process.exit, 1000);`;
    const send = (): string => inside(process.execPath, "-e", script).trim();
    const dns = service("dns", { clusterIP: "10.96.0.52", ports: [{ port: 53, protocol: "UDP" }] });
    expect(send()).toBe("");
    for (const port of [7001, 7002]) {
      await update([dns], [slice("dns", [{ addresses: ["10.244.1.2"] }], [{ port, protocol: "UDP" }])]);
      expect(send()).toBe(`${port}`);
    }
  });

  it("to the health check port return whether the node has endpoints", async () => {
    for (const [nodeName, localEndpoints] of [
      ["n1", 1],
      ["n2", 0],
    ]) {
      const local = { type: "LoadBalancer", externalTrafficPolicy: "Local", healthCheckNodePort: 30_999 };
      const endpoints = [{ addresses: ["10.244.1.2"], nodeName }];
      await update([service("web", { clusterIP: "10.96.0.51", ...local })], [slice("web", endpoints)]);
      expect(messages.findLast(({ health }) => health)?.health).toMatchObject({ 30_999: { localEndpoints } });
    }
  });
});
