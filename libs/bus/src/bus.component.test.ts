import { type NatsCluster, startNatsCluster } from "@trireme/fixtures";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { type Bus, type BusPermissions, type MemoryHub, createMemoryHub, createNatsBus } from "./index.ts";

const ALL_PERMITTED: BusPermissions = { pub: ["t.>"], sub: ["t.>"] };
const BASE_PORT = 24_000;

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (payload: Uint8Array): string => new TextDecoder().decode(payload);

/** Polls until the condition holds or the test times out. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 2));
}

async function connected(bus: Bus): Promise<Bus> {
  await until(() => bus.status() === "connected");
  return bus;
}

let nats: NatsCluster;
let hub: MemoryHub;
beforeAll(async () => {
  hub = createMemoryHub();
  nats = await startNatsCluster(1, BASE_PORT);
});
afterAll(() => nats.stop());

const adapters = [
  { name: "memory", open: async (permissions: BusPermissions) => hub.connect(permissions) },
  { name: "nats", open: async (permissions: BusPermissions) => connected(nats.connect(permissions)) },
];

describe.each(adapters)("bus compliance: $name", ({ open }) => {
  it("delivers to matching subscriptions only, in publishing order, also to the publisher itself", async () => {
    const a = await open(ALL_PERMITTED);
    const b = await open(ALL_PERMITTED);
    const exact: string[] = [];
    const star: string[] = [];
    const rest: string[] = [];
    b.subscribe("t.one.x", (payload, subject) => exact.push(`${subject}=${text(payload)}`));
    b.subscribe("t.*.x", (payload) => star.push(text(payload)));
    a.subscribe("t.>", (payload) => rest.push(text(payload)));
    await Promise.all([a.flush(), b.flush()]);
    for (let i = 0; i < 100; i++) a.publish("t.one.x", bytes(String(i)));
    a.publish("t.two.x", bytes("two"));
    a.publish("t.two", bytes("short"));
    a.publish("t.end", bytes("end"));
    await until(() => rest.includes("end") && star.length === 101 && exact.length === 100);
    const numbers = Array.from({ length: 100 }, (_, i) => String(i));
    expect(exact).toEqual(numbers.map((n) => `t.one.x=${n}`));
    expect(star).toEqual([...numbers, "two"]);
    expect(rest).toEqual([...numbers, "two", "short", "end"]);
    await Promise.all([a.close(), b.close()]);
  });

  it("stops delivering after unsubscribe", async () => {
    const a = await open(ALL_PERMITTED);
    const first: string[] = [];
    const here: string[] = [];
    const subscription = a.subscribe("t.u", (payload) => first.push(text(payload)));
    a.subscribe("t.u", (payload) => here.push(text(payload)));
    await a.flush();
    a.publish("t.u", bytes("1"));
    await until(() => here.length === 1);
    subscription.unsubscribe();
    a.publish("t.u", bytes("2"));
    await until(() => here.length === 2);
    expect(first).toEqual(["1"]);
    await a.close();
  });

  it("denies subjects outside the permissions, reports them and delivers nothing", async () => {
    const node1 = await open({ pub: ["t.heartbeat.node1"], sub: ["t.event.pods.on.node1"] });
    const all = await open(ALL_PERMITTED);
    const denied: string[] = [];
    const received: string[] = [];
    const leaked: string[] = [];
    node1.onPermissionViolation((violation) => denied.push(`${violation.operation} ${violation.subject}`));
    for (const subject of ["t.event.pods.on.node2", "t.event.>", "t.event.pods.on.*"]) {
      node1.subscribe(subject, (payload) => leaked.push(text(payload)), {
        onPermissionViolation: (violation) => denied.push(`${violation.operation} ${violation.subject}`),
      });
    }
    node1.subscribe("t.event.pods.on.node1", (payload) => received.push(text(payload)));
    all.subscribe("t.heartbeat.>", (_, subject) => received.push(subject));
    await Promise.all([node1.flush(), all.flush()]);
    all.publish("t.event.pods.on.node2", bytes("not for you"));
    all.publish("t.event.pods.on.node1", bytes("for you"));
    node1.publish("t.heartbeat.node2", bytes("forged"));
    node1.publish("t.heartbeat.node1", bytes("own"));
    await until(() => received.length === 2 && denied.length === 4);
    expect(received.toSorted()).toEqual(["for you", "t.heartbeat.node1"]);
    expect(leaked).toEqual([]);
    expect(denied.toSorted()).toEqual([
      "publish t.heartbeat.node2",
      "subscribe t.event.>",
      "subscribe t.event.pods.on.*",
      "subscribe t.event.pods.on.node2",
    ]);
    await Promise.all([node1.close(), all.close()]);
  });

  it("treats an empty permission list as no permission", async () => {
    const subscriber = await open({ pub: [], sub: ["t.>"] });
    const denied: string[] = [];
    subscriber.onPermissionViolation((violation) => denied.push(violation.subject));
    subscriber.publish("t.x", bytes("x"));
    await until(() => denied.length === 1);
    const publisher = await open({ pub: ["t.>"], sub: [] });
    publisher.subscribe("t.x", () => {}, { onPermissionViolation: (violation) => denied.push(violation.operation) });
    await until(() => denied.length === 2);
    expect(denied).toEqual(["t.x", "subscribe"]);
    await Promise.all([subscriber.close(), publisher.close()]);
  });

  it("drops oversized messages and stays connected", async () => {
    const a = await open(ALL_PERMITTED);
    const sizes: number[] = [];
    a.subscribe("t.size", (payload) => sizes.push(payload.length));
    await a.flush();
    a.publish("t.size", new Uint8Array(256 * 1024 + 1));
    a.publish("t.size", new Uint8Array(256 * 1024));
    await until(() => sizes.length === 1);
    expect(sizes).toEqual([256 * 1024]);
    await a.close();
  });

  it("delivers nothing after close, which is idempotent", async () => {
    const a = await open(ALL_PERMITTED);
    const statuses: string[] = [];
    a.onStatus((status) => statuses.push(status));
    const b = await open(ALL_PERMITTED);
    const received: string[] = [];
    a.subscribe("t.x", (payload) => received.push(`a: ${text(payload)}`));
    b.subscribe("t.x", (payload) => received.push(`b: ${text(payload)}`));
    await Promise.all([a.flush(), b.flush()]);
    await a.close();
    await a.close();
    a.publish("t.x", bytes("late"));
    b.publish("t.x", bytes("end"));
    await until(() => received.includes("b: end"));
    await b.close();
    expect(received).toEqual(["b: end"]);
    expect([a.status(), statuses]).toEqual(["disconnected", ["disconnected"]]);
    await expect(a.flush()).rejects.toMatchObject({ code: "ServiceUnavailable" });
  });
});

describe("nats: authentication", () => {
  const cases = [
    {
      name: "a client certificate of another CA",
      tls: () => nats.foreignTls,
      credentials: () => nats.credentials(ALL_PERMITTED),
    },
    { name: "an unknown account", tls: () => nats.tls, credentials: () => nats.foreignCredentials(ALL_PERMITTED) },
    {
      name: "a server certificate of another CA",
      tls: () => ({ ...nats.tls, ca: nats.foreignTls.cert }),
      credentials: () => nats.credentials(ALL_PERMITTED),
    },
  ];
  it.each(cases)("never connects with $name, logs the reason and retries", async ({ tls, credentials }) => {
    const reasons: unknown[] = [];
    const recorder = {
      debug() {},
      info() {},
      error() {},
      child: () => recorder,
      warn: (_: string, keys = {}) => reasons.push(keys),
    };
    const bus = createNatsBus({ servers: nats.servers, tls, credentials, name: "unauthorized", log: recorder });
    await until(() => reasons.length > 0);
    expect(bus.status()).toBe("disconnected");
    await bus.close();
    expect(reasons[0]).toMatchObject({ server: nats.servers[0], err: expect.any(Error) });
  });
});

describe("nats: reconnect", () => {
  it("starts without a server, connects when one starts, resubscribes after each disconnect", async () => {
    const lone = await startNatsCluster(1, BASE_PORT + 10);
    await lone.kill(0);
    const bus = lone.connect(ALL_PERMITTED);
    const received: string[] = [];
    const statuses: string[] = [];
    bus.onStatus((status) => statuses.push(status));
    bus.subscribe("t.x", (payload) => received.push(text(payload)));
    bus.publish("t.x", bytes("dropped"));
    expect(bus.status()).toBe("disconnected");
    await lone.start(0);
    await connected(bus);
    bus.publish("t.x", bytes("1"));
    await until(() => received.length === 1);
    await lone.kill(0);
    await until(() => bus.status() === "disconnected");
    bus.publish("t.x", bytes("dropped too"));
    await lone.start(0);
    await connected(bus);
    bus.publish("t.x", bytes("2"));
    await until(() => received.length === 2);
    expect(received).toEqual(["1", "2"]);
    expect(statuses).toEqual(["connected", "disconnected", "connected"]);
    await bus.close();
    await lone.stop();
  });
});

describe("nats: routes", () => {
  it("deliver after a reload and a restart, and none is rejected", async ({ onTestFinished }) => {
    const pair = await startNatsCluster(2, BASE_PORT + 20);
    onTestFinished(() => pair.stop());
    await pair.kill(1);
    pair.signal(0, "SIGHUP");
    await vi.waitFor(async () => expect(await pair.logOf(0)).toContain("Reloaded server"), 30_000);
    await pair.start(1);
    const [a, b] = pair.servers.map((server) => pair.connect(ALL_PERMITTED, { servers: [server] }));
    onTestFinished(async () => void (await Promise.all([a!.close(), b!.close()])));
    // A server repeats a rejected route within a second.
    const end = Date.now() + 2000;
    let isDelivered = false;
    b!.subscribe("t.x", () => (isDelivered = true));
    await until(() => {
      a!.publish("t.x", bytes("1"));
      return isDelivered && Date.now() > end;
    });
    expect((await pair.logOf(0)) + (await pair.logOf(1))).not.toMatch(/Route Error|Missing Account/);
  });
});
