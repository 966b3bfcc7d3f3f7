/**
 * Goal: informers follow the relay's streams over a real NATS cluster, and watch the API while NATS is down. Clients
 * replace expired credentials without a restart. Method: three nats-servers with TLS and JWTs, an apiserver with an
 * in-memory store whose relay publishes to them, and real clients. Servers are killed, frozen and restarted while
 * objects are written.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CONFIGMAPS, type ConfigMap, NAMESPACES, type Namespace } from "@trireme/api";
import { type Apiserver, createApiserver } from "@trireme/apiserver";
import { sleep } from "@trireme/base";
import { type Bus, type BusStatus, controllersPermissions, createNatsBus, relayPermissions } from "@trireme/bus";
import { type ApiClient, createApiClient } from "@trireme/client";
import { type Informer, createInformerFactory } from "@trireme/controller";
import {
  createCa,
  createSealingRing,
  createSigningKey,
  issue,
  SEALING_FILE,
  writeKeyPair,
  writePrivateFile,
} from "@trireme/pki";
import { createMemoryStore } from "@trireme/store-client";
import { silentLogger } from "@trireme/telemetry";
import { type NatsCluster, startNatsCluster } from "@trireme/fixtures";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

const ADDRESS = `127.72.${(process.pid >> 8) & 255}.${process.pid & 255 || 1}`;
const NATS_PORT = 24_050;
const dir = mkdtempSync(join(tmpdir(), "bus-"));
let nats: NatsCluster;
let apiserver: Apiserver;
let client: ApiClient;
let informer: Informer<Namespace>;
const buses: Bus[] = [];
let stopInformers: () => void = () => {};

const EVENTUALLY_MS = 60_000;

async function eventually(what: string, probe: () => boolean): Promise<void> {
  const since = performance.now();
  while (!probe()) {
    if (performance.now() - since > EVENTUALLY_MS) throw new Error(`not within ${EVENTUALLY_MS} ms: ${what}`);
    await sleep(2);
  }
}

const namespaces = () => client.resource<Namespace>(NAMESPACES);
const create = (name: string) => namespaces().create({ apiVersion: "v1", kind: "Namespace", metadata: { name } });
const isCached = (name: string): boolean => informer.get("", name) !== undefined;

beforeAll(async () => {
  nats = await startNatsCluster(3, NATS_PORT);
  const ca = await createCa("test");
  writePrivateFile(join(dir, "ca.crt"), ca.cert);
  writePrivateFile(join(dir, "shared", SEALING_FILE), createSealingRing());
  writePrivateFile(join(dir, "shared/sa.key"), await createSigningKey());
  const server = await issue({ ca, cn: "kube-apiserver", sans: [ADDRESS], server: true });
  writeKeyPair(dir, "apiserver", server);
  writeKeyPair(
    dir,
    "apiserver-client",
    await issue({ ca, cn: "system:apiserver:s1", o: "system:apiservers", client: true }),
  );
  const relay = nats.connect(relayPermissions());
  buses.push(relay);
  apiserver = await createApiserver(
    {
      name: "s1",
      address: ADDRESS,
      pkiDir: dir,
      storeEndpoints: [],
      apiServers: [`${ADDRESS}:6443`],
      serversFile: undefined,
      auditDir: undefined,
      historyDir: undefined,
      natsUrls: [],
      serviceCidr: "10.96.0.0/16",
      podCidr: "10.244.0.0/16",
      nodePortRange: "30000-32767",
      clusterName: "test",
      restPort: 6443,
      grpcPort: 6444,
      metricsPort: 6445,
    },
    { store: createMemoryStore(), bus: relay, log: silentLogger },
  );
  await apiserver.start();
  const admin = await issue({ ca, cn: "admin", o: "system:masters", client: true });
  // Server and clients share one thread, so a stall must not mark the server as dead.
  const timing = { connectMs: 10_000, silenceMs: 10_000 };
  client = createApiClient({ servers: [`${ADDRESS}:6443`], ca: ca.cert, ...admin, userAgent: "test", timing });
  const bus = nats.connect(controllersPermissions());
  buses.push(bus);
  const factory = createInformerFactory({ client, bus });
  informer = factory.informer<Namespace>(NAMESPACES);
  factory.start();
  stopInformers = () => factory.stop();
  await factory.synced();
});

afterAll(async () => {
  stopInformers();
  client?.close();
  await apiserver?.stop();
  await Promise.all(buses.map((bus) => bus.close()));
  await nats?.stop();
  rmSync(dir, { recursive: true, force: true });
});

describe("client and apiserver", () => {
  it("agree on errors, patches, lists, deletes and watches", async () => {
    const maps = client.resource<ConfigMap>(CONFIGMAPS, "default");
    const manifest: ConfigMap = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" }, data: { x: "1" } };
    const created = await maps.create(manifest);
    await expect(maps.create(manifest)).rejects.toMatchObject({ code: "AlreadyExists" });
    await expect(maps.get("b")).rejects.toMatchObject({ code: "NotFound", details: { name: "b" } });
    const seen: string[] = [];
    const stop = new AbortController();
    const { resourceVersion } = await maps.list();
    const watching = maps.watch({ resourceVersion, signal: stop.signal }, (e) => seen.push(e.type));
    const patched = await maps.patch("a", { type: "merge", body: { data: { x: "2" } } });
    expect(patched.data).toEqual({ x: "2" });
    await expect(maps.update({ ...created, data: {} })).rejects.toMatchObject({ code: "Conflict" });
    await maps.delete("a", { preconditions: { uid: created.metadata.uid ?? "" } });
    await eventually("both events", () => seen.includes("MODIFIED") && seen.includes("DELETED"));
    stop.abort();
    await watching;
    expect((await maps.list({ fieldSelector: "metadata.name=a" })).items).toEqual([]);
  });
});

describe("informer over a real bus", () => {
  it("follows the stream", async () => {
    await eventually("stream mode", () => informer.mode === "stream");
    await create("first");
    await eventually("the event", () => isCached("first"));
    expect(informer.mode).toBe("stream");
  });

  it("loses no event while each server is killed in turn, and returns to the stream within seconds", async () => {
    for (const index of [0, 1, 2]) {
      await nats.kill(index);
      await create(`killed-${index}`);
      await eventually("the event", () => isCached(`killed-${index}`));
      await eventually("stream mode", () => informer.mode === "stream");
      await nats.start(index);
    }
    await create("after-kills");
    await eventually("the event", () => isCached("after-kills"));
  });

  it("watches the API while all servers are down, and returns to the stream when they run again", async () => {
    for (const index of [0, 1, 2]) await nats.kill(index);
    await create("no-bus");
    await eventually("the event", () => isCached("no-bus"));
    await eventually("watch mode", () => informer.mode === "watch");
    await create("no-bus-2");
    await eventually("the event", () => isCached("no-bus-2"));
    for (const index of [0, 1, 2]) await nats.start(index);
    await eventually("stream mode", () => informer.mode === "stream");
  });

  it("disconnects from a frozen server within seconds", async () => {
    const bus = nats.connect(controllersPermissions(), { servers: [nats.servers[0]!, nats.servers[1]!] });
    buses.push(bus);
    await eventually("connected", () => bus.status() === "connected");
    const changes: BusStatus[] = [];
    bus.onStatus((status) => changes.push(status));
    nats.signal(0, "SIGSTOP");
    await eventually("another server", () => changes.length === 2);
    nats.signal(0, "SIGCONT");
    expect(changes).toEqual(["disconnected", "connected"]);
  });
});

describe("bus identities", () => {
  it("reconnects to another server when its own is killed", async () => {
    const bus = nats.connect(controllersPermissions());
    buses.push(bus);
    await eventually("connected", () => bus.status() === "connected");
    const changes: BusStatus[] = [];
    bus.onStatus((status) => changes.push(status));
    await nats.kill(0);
    await eventually("reconnected", () => changes.length === 2);
    expect(changes).toEqual(["disconnected", "connected"]);
    await nats.start(0);
  });

  it("is disconnected when its claims expire, and reconnects with renewed ones", async () => {
    let expires = 0;
    const changes: BusStatus[] = [];
    const bus = createNatsBus({
      servers: nats.servers,
      tls: () => nats.tls,
      credentials: () => {
        // On a slow machine the JWT may expire before the first connection.
        if (changes.length === 0) expires = Math.floor(Date.now() / 1000) + 2;
        return nats.credentials(controllersPermissions(), expires);
      },
      name: "short-lived",
    });
    buses.push(bus);
    bus.onStatus((status) => changes.push(status));
    await eventually("connected, then disconnected", () => changes.length >= 2);
    // JWT expiry has one-second resolution. Wait out that second, during which the server still accepts the client and
    // then disconnects it.
    await sleep((expires + 1) * 1000 - Date.now() + 100);
    await eventually("disconnected", () => bus.status() === "disconnected");
    const seen: BusStatus[] = [bus.status()];
    bus.onStatus((status) => seen.push(status));
    await sleep(400);
    expect(seen).toEqual(["disconnected"]);
    expires += 3600;
    await eventually("connected again", () => bus.status() === "connected");
  });
});
