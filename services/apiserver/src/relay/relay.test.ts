import { ManualClock } from "@trireme/base";
import {
  CONFIGMAPS,
  type KubeObject,
  NODES,
  PODS,
  RESOURCES,
  type Resource,
  SECRETS,
  STREAM_KEY_ANNOTATION,
} from "@trireme/api";
import {
  StreamKey,
  type StreamMessage,
  createMemoryHub,
  eventSubject,
  compareStreamMessage,
  nodePeersSubject,
  ownNodeSubject,
  podAddressesSubject,
  podsOnNodeSubject,
  streamCodec,
} from "@trireme/bus";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { hostObject } from "../auth/node/host-records.ts";
import { ADMIN, type Fixture, podNamed, startPipeline } from "../../testing/fixture.ts";
import { pipelineLeases } from "./pipeline-leases.ts";
import { Relay } from "./relay.ts";

const hub = createMemoryHub();
let clock: ManualClock;
let fixture: Fixture;
const relays: Relay[] = [];

beforeEach(async () => {
  clock = new ManualClock(1_000_000);
  fixture = await startPipeline();
});
afterEach(async () => {
  for (const relay of relays.splice(0)) await relay.stop();
  await fixture.stop();
});

async function startRelay(name: string, on = fixture, bus = hub.connect()): Promise<Relay> {
  const { pipeline, cache } = on;
  const relay = new Relay({
    pipeline,
    cache,
    bus,
    clock,
    log: silentLogger,
    name,
    resources: RESOURCES,
  });
  relays.push(relay);
  relay.start();
  return relay;
}

function listen(subject: string): StreamMessage[] {
  const received: StreamMessage[] = [];
  hub.connect().subscribe(subject, (payload) => {
    const message = streamCodec.decode(payload);
    if (message !== undefined) received.push(message);
  });
  return received;
}

/** Polls a condition in real time, because the election and the cache make progress asynchronously. */
async function until(condition: () => boolean): Promise<void> {
  for (let i = 0; i < 500; i++) {
    if (condition()) return;
    hub.deliver();
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  expect(condition()).toBe(true);
}

const events = (received: readonly StreamMessage[]) => received.filter((one) => one.kind === "event");

describe("the relay", () => {
  it("publishes each change once with consecutive sequence numbers", async () => {
    const pods = listen(eventSubject(PODS));
    await startRelay("server1");
    await until(() => pods.length > 0);
    await fixture.create(podNamed("a"));
    const merge = { type: "merge", body: { metadata: { labels: { x: "1" } } } } as const;
    const at = { resource: PODS as (typeof RESOURCES)[number], namespace: "default", name: "a" };
    await fixture.pipeline.patch(ADMIN, at, merge);
    await fixture.pipeline.delete(ADMIN, at, {});
    await until(() => events(pods).length === 3);
    expect(events(pods)).toMatchObject([
      { type: "ADDED", seq: 1, key: "default/a", object: { kind: "Pod", metadata: { name: "a" } } },
      { type: "MODIFIED", seq: 2, object: { metadata: { labels: { x: "1" } } } },
      { type: "DELETED", seq: 3, key: "default/a" },
    ]);
    clock.advance(1000);
    await until(() => pods.at(-1)?.kind === "bookmark");
    expect(pods.at(-1)).toMatchObject({ seq: 3, revision: events(pods).at(-1)!.revision, atRevision: 1 });
    let position = { epoch: pods[0]!.epoch, seq: pods[0]!.seq };
    for (const message of pods.slice(1)) {
      expect(["next", "current"]).toContain(compareStreamMessage(position, message));
      position = { epoch: message.epoch, seq: message.seq };
    }
  });

  it("pauses the bookmarks of one machine until the next write, and never those of two", async () => {
    const join = (name: string, role: "server" | "node") =>
      fixture.create({
        ...hostObject({ name, role, address: "10.0.0.1", hostId: name }, 0),
        apiVersion: "v1",
        kind: "ConfigMap",
      });
    const pods = listen(eventSubject(PODS));
    const messagesIn = async (seconds: number): Promise<StreamMessage[]> => {
      for (let i = 0; i < seconds; i++) {
        await fixture.core.reads.fresh();
        clock.advance(1000);
        await new Promise(setImmediate);
        hub.deliver();
      }
      return pods.splice(0);
    };
    await join("server1", "server");
    await startRelay("server1");
    await until(() => pods.length > 0);
    await messagesIn(25);
    expect(await messagesIn(5)).toEqual([]);
    await fixture.create(podNamed("a"));
    expect((await messagesIn(1)).at(-1)).toMatchObject({ through: fixture.cache.revision, pauseMs: 20_000 });
    await join("node2", "node");
    expect((await messagesIn(3)).map((one) => "pauseMs" in one)).toEqual([false, false, false]);
  });

  it("is restarted after a failure, with a new epoch so that consumers notice the lost event", async () => {
    const pods = listen(eventSubject(PODS));
    const bus = hub.connect();
    await startRelay("server1", fixture, bus);
    await until(() => pods.length > 0);
    const publish = vi.spyOn(bus, "publish").mockImplementationOnce(() => {
      throw new Error("injected");
    });
    await fixture.create(podNamed("lost"));
    await until(() => publish.mock.calls.length > 0);
    // The actor handles the failure in its next turn.
    await new Promise(setImmediate);
    clock.advance(100);
    await until(() => Number(pods.at(-1)!.epoch) > Number(pods[0]!.epoch));
    await fixture.create(podNamed("next"));
    await until(() => events(pods).length > 0);
    expect(events(pods)).toMatchObject([{ seq: 1, key: "default/next" }]);
  });

  it("publishes to a node only its own pods, from the binding on", async () => {
    const mine = listen(podsOnNodeSubject("node1"));
    const other = listen(podsOnNodeSubject("node2"));
    await fixture.create({ apiVersion: "v1", kind: "Node", metadata: { name: "node1" } });
    await fixture.create({ apiVersion: "v1", kind: "Node", metadata: { name: "node2" } });
    await startRelay("server1");
    await until(() => mine.length > 0 && other.length > 0);
    await fixture.create(podNamed("p"));
    await fixture.bindAll(ADMIN, [{ namespace: "default", pod: "p", uid: "", node: "node1" }]);
    await until(() => events(mine).length === 1);
    expect(events(mine)).toMatchObject([
      { type: "MODIFIED", key: "default/p", object: { spec: { nodeName: "node1" } } },
    ]);
    expect(events(other)).toEqual([]);
  });

  it("opens no stream for the node name of a pod until that node exists", async () => {
    const all = listen(eventSubject(PODS));
    const own = listen(podsOnNodeSubject("later"));
    await startRelay("server1");
    await until(() => all.length > 0);
    await fixture.create(podNamed("early", { nodeName: "later" }));
    await until(() => events(all).length === 1);
    expect(own).toEqual([]);
    await fixture.create({ apiVersion: "v1", kind: "Node", metadata: { name: "later" } });
    await fixture.create(podNamed("next", { nodeName: "later" }));
    await until(() => events(own).length === 1);
    // The agent reads the earlier pod from the API, since the stream starts after it.
    expect(own[0]).toMatchObject({ kind: "bookmark", revision: events(all)[0]!.revision });
  });

  it("publishes the addresses of all pods, without their other fields", async () => {
    const addresses = listen(podAddressesSubject());
    await startRelay("server1");
    await until(() => addresses.length > 0);
    await fixture.create(podNamed("p", { labels: { a: "b" } }));
    const at = { resource: PODS as (typeof RESOURCES)[number], namespace: "default", name: "p" };
    const body = { status: { podIP: "10.244.1.2" } };
    await fixture.pipeline.patch(ADMIN, { ...at, subresource: "status" }, { type: "merge", body });
    await fixture.pipeline.patch(ADMIN, at, { type: "merge", body: { metadata: { annotations: { a: "b" } } } });
    await fixture.pipeline.delete(ADMIN, at, {});
    await until(() => events(addresses).length === 2);
    const object = { metadata: { labels: { a: "b" } }, spec: { containers: [] }, status: { podIP: "10.244.1.2" } };
    expect(events(addresses)).toMatchObject([
      { type: "MODIFIED", object },
      { type: "DELETED", object },
    ]);
  });

  it("publishes every change of a Node to that node, and to the others only those that they read", async () => {
    const own = listen(ownNodeSubject("n"));
    const peers = listen(nodePeersSubject());
    const node = { apiVersion: "v1", kind: "Node", metadata: { name: "n" } } as KubeObject;
    await fixture.create(node);
    await startRelay("server1");
    await until(() => own.length > 0);
    const at = { resource: NODES as Resource, namespace: undefined, name: "n" };
    const report = (status: object) =>
      fixture.pipeline.patch(ADMIN, { ...at, subresource: "status" }, { type: "merge", body: { status } });
    const ready = { type: "Ready", status: "True" };
    await report({ conditions: [ready] });
    await report({ conditions: [{ ...ready, lastHeartbeatTime: "2026-11-22T10:00:00Z" }], images: [{ names: ["a"] }] });
    await fixture.pipeline.delete(ADMIN, at, {});
    await until(() => events(peers).at(-1)?.type === "DELETED");
    expect(events(own).map(({ type }) => type)).toEqual(["MODIFIED", "MODIFIED", "DELETED"]);
    expect(events(peers).map(({ object }) => object?.["status"])).toEqual([
      { conditions: [ready], nodeInfo: { bootID: "" } },
      { conditions: [ready], nodeInfo: { bootID: "" } },
    ]);

    // The agent registers its Node again, and must not take the new stream for a repetition of the old one.
    const position = own.at(-1)!;
    await fixture.create(node);
    await until(() => events(own).length === 4);
    expect(compareStreamMessage(position, own.at(-1)!)).toBe("gap");
  });

  it("never publishes the data of a Secret", async () => {
    const secrets = listen(eventSubject(SECRETS));
    await startRelay("server1");
    await until(() => secrets.length > 0);
    await fixture.create({ apiVersion: "v1", kind: "Secret", metadata: { name: "s" }, data: { a: "Yg==" } } as never);
    await until(() => events(secrets).length === 1);
    expect(events(secrets)[0]).not.toHaveProperty("object");
  });

  it("signs with the key in its Lease, which the next leader replaces", async () => {
    for (const name of ["server1", "server2"]) {
      const bus = hub.connect();
      const { calls } = vi.spyOn(bus, "publish").mock;
      const relay = await startRelay(name, fixture, bus);
      await until(() => calls.length > 0);
      const lease = await pipelineLeases(fixture.pipeline, {}).get("trireme-relay");
      const key = new StreamKey(lease?.metadata.annotations?.[STREAM_KEY_ANNOTATION] ?? "");
      expect(calls.filter(([subject, payload]) => !key.verifies(subject, payload, clock.now()))).toEqual([]);
      await relay.stop();
    }
  });

  it("is elected, and a new leader has a greater epoch", async () => {
    const maps = listen(eventSubject(CONFIGMAPS));
    const first = await startRelay("server1");
    await until(() => maps.length > 0);
    const second = await startPipeline(fixture.store);
    await startRelay("server2", second);
    await fixture.create({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } });
    await until(() => events(maps).length === 1);
    await first.stop();
    const before = new Set(maps.map((one) => one.epoch));
    expect(before.size).toBe(1);
    for (let i = 0; i < 5; i++) {
      clock.advance(1000);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    await until(() => new Set(maps.map((one) => one.epoch)).size === 2);
    expect(Number(maps.at(-1)!.epoch)).toBeGreaterThan(Number([...before][0]));
    for (const relay of relays.splice(0)) await relay.stop();
    second.cache.stop();
  });
});
