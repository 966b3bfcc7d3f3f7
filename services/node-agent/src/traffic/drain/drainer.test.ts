import type { EndpointSlice, Node, Pod } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { ackCodec, ackSubject, createMemoryHub } from "@trireme/bus";
import type { Change } from "@trireme/controller";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, vi } from "vitest";
import { Drainer } from "./drainer.ts";

/** An informer whose objects the test changes. */
function informerOf<T extends Node | EndpointSlice>(objects: T[]) {
  const listeners = new Set<(change: Change<T>) => void>();
  return {
    hasSynced: true,
    list: () => objects,
    get: (_: string, name: string) => objects.find((one) => one.metadata.name === name),
    onChange: (listener: (change: Change<T>) => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    put(object: T) {
      const isNew = !objects.some((one) => one.metadata.name === object.metadata.name);
      objects.splice(0, objects.length, ...objects.filter((one) => one.metadata.name !== object.metadata.name), object);
      for (const listener of listeners) listener({ type: isNew ? "added" : "modified", key: "", object });
    },
  };
}

const node = (name: string): Node => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status: "True" }] },
});
const slice = (revision: number, terminating: boolean): EndpointSlice => ({
  metadata: { name: "web-1", namespace: "default", resourceVersion: String(revision) },
  addressType: "IPv4",
  endpoints: [{ addresses: ["10.0.0.1"], conditions: { terminating }, targetRef: { kind: "Pod", uid: "u" } }],
});
/** In-memory fake of the acknowledgements that nodes exchange through the API. */
function acksOf(node: string) {
  const followers = new Set<(from: string, applied: Readonly<Record<string, number>>) => void>();
  const written: Readonly<Record<string, number>>[] = [];
  return {
    written,
    followers,
    write: (applied: Readonly<Record<string, number>>) => {
      written.push(applied);
      for (const follower of followers) follower(node, applied);
    },
    follow: (onAck: (from: string, applied: Readonly<Record<string, number>>) => void) => {
      followers.add(onAck);
      return () => followers.delete(onAck);
    },
    stop: () => undefined,
  };
}

const pod: Pod = { metadata: { name: "p", namespace: "default", uid: "u" }, spec: { containers: [] } };

it("completes once both nodes acknowledged, or after two seconds", async () => {
  const clock = new ManualClock();
  const hub = createMemoryHub();
  const slices = informerOf([slice(5, false)]);
  const nodes = informerOf([node("n1"), node("n2")]);
  const ends: string[] = [];
  const drainer = new Drainer({
    node: "n1",
    slices,
    nodes,
    bus: hub.connect(),
    acks: acksOf("n1"),
    clock,
    log: silentLogger,
    metrics: { podDrain: (seconds, outcome) => void ends.push(`${outcome} ${seconds}`) },
  });
  drainer.start();
  const other = hub.connect();
  const ack = (revision: number): void => {
    const applied = { "default/web-1": revision };
    other.publish(ackSubject("proxy", "n2"), ackCodec.encode({ v: 1, node: "n2", applied }));
  };
  drainer.applied(slices.list());
  ack(5);
  await other.flush();

  const first = drainer.drain(pod);
  slices.put(slice(6, true));
  drainer.applied(slices.list());
  expect(ends).toEqual([]);
  // A node cannot acknowledge on behalf of another node.
  other.publish(ackSubject("proxy", "n3"), ackCodec.encode({ v: 1, node: "n2", applied: { "default/web-1": 6 } }));
  await other.flush();
  expect(ends).toEqual([]);
  ack(6);
  await other.flush();
  await first;
  expect(ends).toEqual(["acknowledged 0"]);

  slices.put(slice(7, true));
  const second = drainer.drain(pod);
  drainer.applied(slices.list());
  clock.advance(1999);
  expect(ends).toHaveLength(1);
  clock.advance(1);
  await second;
  expect(ends).toEqual(["acknowledged 0", "late 2"]);
  drainer.stop();
});

it("receives acknowledgements only during drains in a large cluster", async () => {
  const hub = createMemoryHub();
  const slices = informerOf([slice(5, false)]);
  const nodes = informerOf<Node>([]);
  const acks = acksOf("n0");
  const podDrain = vi.fn<(seconds: number, outcome: string) => void>();
  const shared = { clock: new ManualClock(), log: silentLogger, metrics: { podDrain } };
  const drainer = new Drainer({ ...shared, node: "n0", slices, nodes, bus: hub.connect(), acks });
  drainer.start();
  const names = Array.from({ length: 50 }, (_, i) => `n${i}`);
  for (const name of names) nodes.put(node(name));
  // The drainer looks up the sender of each acknowledgement that it receives.
  const lookups = vi.spyOn(nodes, "get");
  const others = hub.connect();
  const ackAll = (revision: number): Promise<void> => {
    const applied = { "default/web-1": revision };
    for (const name of names) others.publish(ackSubject("proxy", name), ackCodec.encode({ v: 1, node: name, applied }));
    return others.flush();
  };
  await ackAll(5);
  expect(lookups).not.toHaveBeenCalled();

  const done = drainer.drain(pod);
  expect(acks.followers.size).toBe(0);
  slices.put(slice(6, true));
  drainer.applied(slices.list());
  const reviews = vi.spyOn(slices, "list");
  await ackAll(6);
  shared.clock.advance(50);
  await done;
  expect(reviews).toHaveBeenCalledOnce();
  expect(podDrain).toHaveBeenCalledWith(0.05, "acknowledged");
  await ackAll(7);
  expect(lookups).toHaveBeenCalledTimes(49);
  drainer.stop();
});

it("uses the API while the bus is disconnected, for slices with terminating pods", async () => {
  const clock = new ManualClock();
  const hub = createMemoryHub();
  const slices = informerOf([slice(5, false)]);
  const nodes = informerOf([node("n1"), node("n2")]);
  const acks = acksOf("n1");
  const ends: string[] = [];
  const drainer = new Drainer({
    node: "n1",
    slices,
    nodes,
    bus: hub.connect(),
    acks,
    clock,
    log: silentLogger,
    metrics: { podDrain: (seconds, outcome) => void ends.push(`${outcome} ${seconds}`) },
  });
  drainer.start();
  drainer.applied(slices.list());
  slices.put(slice(6, true));
  drainer.applied(slices.list());
  expect(acks.written).toEqual([]);
  // The last message on the bus may have been lost.
  hub.setUp(false);
  expect(acks.written).toEqual([{ "default/web-1": 6 }]);
  slices.put(slice(7, false));
  drainer.applied(slices.list());
  slices.put(slice(8, false));
  drainer.applied(slices.list());
  expect(acks.written).toEqual([{ "default/web-1": 6 }, { "default/web-1": 7 }]);

  expect(acks.followers.size).toBe(0);
  const done = drainer.drain(pod);
  slices.put(slice(9, true));
  drainer.applied(slices.list());
  clock.advance(150);
  const [ack] = acks.followers;
  ack!("n2", { "default/web-1": 8 });
  ack!("n3", { "default/web-1": 9 });
  expect(ends).toEqual([]);
  ack!("n2", { "default/web-1": 9 });
  await done;
  expect(ends).toEqual(["acknowledged 0.15"]);
  expect(acks.followers.size).toBe(0);
  drainer.stop();
});
