import { setImmediate } from "node:timers/promises";
import { ManualClock } from "@trireme/base";
import { CONFIGMAPS, type KubeObject, PODS, type Resource, statusOf } from "@trireme/api";
import { type KeyValue, createMemoryStore } from "@trireme/store-client";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { ADMIN, type Fixture, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { ListOptions, WatchOptions } from "../request/request.ts";
import { encodeObject } from "../storage/codec.ts";
import type { WatchItem, WatchSession } from "./watch-session.ts";

const pods = { resource: PODS as Resource, namespace: "default" };
const maps = { resource: CONFIGMAPS as Resource, namespace: "default" };

let fixture: Fixture;
const sessions: WatchSession[] = [];
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(async () => {
  for (const session of sessions.splice(0)) session.close();
  await fixture.stop();
});

async function watch(options: WatchOptions, on = fixture): Promise<WatchSession> {
  const session = await on.pipeline.watch(ADMIN, pods, options);
  sessions.push(session);
  return session;
}

async function take(session: WatchSession, count: number): Promise<WatchItem[]> {
  const items: WatchItem[] = [];
  while (items.length < count) {
    const more = await session.next();
    if (more === undefined) break;
    items.push(...more);
  }
  return items;
}

type StateItem = Extract<WatchItem, { state: unknown }>;

function summary(items: readonly WatchItem[]): string[] {
  return items.map((item) => {
    if (item.type === "BOOKMARK") return item.endsInitial ? "END" : "BOOKMARK";
    if (item.type === "ERROR") return `ERROR ${item.error.code}`;
    return `${item.type} ${item.state.object.metadata.name}`;
  });
}

const label = (name: string, value: string | null): Promise<unknown> =>
  fixture.pipeline.patch(ADMIN, { ...pods, name }, { type: "merge", body: { metadata: { labels: { a: value } } } });

describe("a watch", () => {
  it("returns existing objects, then all changes in order", async () => {
    await fixture.create(podNamed("old"));
    const session = await watch({});
    await fixture.create(podNamed("new"));
    await label("new", "1");
    await fixture.pipeline.delete(ADMIN, { ...pods, name: "old" }, {});
    expect(summary(await take(session, 4))).toEqual(["ADDED old", "ADDED new", "MODIFIED new", "DELETED old"]);
  });

  it("resumes after a version without loss or duplicates", async () => {
    const first = await fixture.create(podNamed("a"));
    await fixture.create(podNamed("b"));
    await label("a", "1");
    const session = await watch({ resourceVersion: first.metadata.resourceVersion });
    const items = await take(session, 2);
    expect(summary(items)).toEqual(["ADDED b", "MODIFIED a"]);
    const { type, state } = items[1] as StateItem;
    const frame = { type, object: JSON.parse(state.json.toString()) };
    expect(frame).toMatchObject({ type: "MODIFIED", object: { kind: "Pod", metadata: { labels: { a: "1" } } } });
  });

  it("resumes within a revision that changed several objects", async () => {
    for (const name of ["a", "b"]) await fixture.create(podNamed(name));
    const bindings = ["a", "b"].map((pod) => ({ namespace: "default", pod, uid: "", node: "n" }));
    const [bound] = await fixture.bindAll(ADMIN, bindings);
    const resourceVersion = String((bound as { revision: number }).revision);
    await fixture.create(podNamed("c"));
    const session = await watch({ resourceVersion });
    expect(summary(await take(session, 3))).toEqual(["MODIFIED a", "MODIFIED b", "ADDED c"]);
  });

  it("returns ADDED and DELETED when objects start and stop to match", async () => {
    await fixture.create(podNamed("p", { labels: { a: "0" } }));
    const session = await watch({ labelSelector: "a=1" });
    await label("p", "1");
    await label("p", "2");
    await label("p", "3");
    await label("p", "1");
    const items = await take(session, 3);
    expect(summary(items)).toEqual(["ADDED p", "DELETED p", "ADDED p"]);
    const gone = items[1] as StateItem;
    const { labels, resourceVersion } = gone.state.object.metadata;
    expect([labels, Number(resourceVersion)]).toEqual([{ a: "1" }, gone.state.revision]);
  });

  it("returns the initial state and marks its end", async () => {
    await fixture.create(podNamed("a"));
    const session = await watch({
      sendInitialEvents: true,
      resourceVersionMatch: "NotOlderThan",
      allowBookmarks: true,
    });
    await fixture.create(podNamed("b"));
    expect(summary(await take(session, 3))).toEqual(["ADDED a", "END", "ADDED b"]);
  });

  it("rejects a version before the history", async () => {
    // A second server's watch history starts at its initial snapshot.
    const store = createMemoryStore();
    const one = await startPipeline(store);
    const { resourceVersion } = (await one.create(podNamed("a"))).metadata;
    await one.create(podNamed("b"));
    await store.compact(one.cache.revision);
    const two = await startPipeline(store);
    await expect(watch({ resourceVersion }, two)).rejects.toThrow("too old resource version");
    two.cache.stop();
    await one.stop();
  });

  it("rejects a version that the store has not reached, since it is from a lost history", async () => {
    const resourceVersion = String(fixture.cache.revision + 100);
    await expect(watch({ resourceVersion })).rejects.toMatchObject({ code: "Expired" });
  });

  it("resumes at a restarted server", async () => {
    const { resourceVersion } = (await fixture.create(podNamed("a"))).metadata;
    await fixture.create(podNamed("b"));
    const successor = await startPipeline(fixture.store);
    const session = await watch({ resourceVersion }, successor);
    expect(summary(await take(session, 1))).toEqual(["ADDED b"]);
    successor.cache.stop();
  });

  it("ends after a reset of the history, and a new list and watch work", async () => {
    const inner = createMemoryStore();
    const ends: ((end: { code: "Expired"; message: string }) => void)[] = [];
    const store: typeof inner = {
      ...inner,
      watch(request, handlers) {
        const real = inner.watch(request, handlers);
        ends.push((end) => {
          real.close();
          handlers.onEnd(end);
        });
        return real;
      },
    };
    const broken = await startPipeline(store);
    await broken.create(podNamed("a"));
    const session = await watch({}, broken);
    await take(session, 1);
    ends[0]!({ code: "Expired", message: "compacted" });
    await broken.create(podNamed("b"));
    expect(summary(await take(session, 1))).toEqual(["ERROR Expired"]);
    expect(await session.next()).toBeUndefined();
    await expect.poll(() => broken.cache.synced).toBe(true);
    const again = await watch({}, broken);
    expect(summary(await take(again, 2))).toEqual(["ADDED a", "ADDED b"]);
    await broken.create(podNamed("c"));
    expect(summary(await take(again, 1))).toEqual(["ADDED c"]);
    await broken.stop();
  });

  it("sends bookmarks that skip no events", async () => {
    const clock = new ManualClock();
    const manual = await startPipeline(createMemoryStore(), clock);
    const session = await watch({ allowBookmarks: true }, manual);
    const created = await manual.create(podNamed("a"));
    await take(session, 1);
    clock.advance(5000);
    const [bookmark] = await take(session, 1);
    expect(bookmark).toMatchObject({ type: "BOOKMARK", endsInitial: false });
    expect((bookmark as { revision: number }).revision).toBeGreaterThanOrEqual(
      Number(created.metadata.resourceVersion),
    );
    await manual.stop();
  });

  const stored = async (name: string): Promise<KeyValue> =>
    (await fixture.store.range({ key: `/registry/core/pods/default/${name}` })).kvs[0]!;

  /** Applies the next revision directly to the cache, synchronously. */
  const apply = (kvs: readonly KeyValue[]): void => {
    const { cache } = fixture;
    const modRevision = cache.revision + 1;
    const events = kvs.map((kv) => ({ type: "put", kv: { ...kv, modRevision } }));
    (cache as unknown as { apply(events: unknown[], revision: number): void }).apply(events, modRevision);
  };

  /** Changes one pod `count` times directly in the cache. */
  const change = async (count: number, value?: Uint8Array): Promise<void> => {
    const kv = await stored("p");
    for (let i = 0; i < count; i++) apply([{ ...kv, value: value ?? kv.value }]);
  };

  it("returns an event that arrives at any step of a call to next", async () => {
    const { resourceVersion } = (await fixture.create(podNamed("p"))).metadata;
    const session = await watch({ resourceVersion });
    const kv = await stored("p");
    for (let steps = 0; steps < 10; steps++) {
      const next = session.next().then((items) => summary(items ?? []));
      for (let i = 0; i < steps; i++) await Promise.resolve();
      apply([kv]);
      expect(await Promise.race([next, setImmediate("blocked")]), `after ${steps} microtasks`).toEqual(["MODIFIED p"]);
    }
  });

  it("sends no bookmark after its end, which would skip later events", async () => {
    const clock = new ManualClock();
    const manual = await startPipeline(createMemoryStore(), clock);
    const session = await watch({ allowBookmarks: true }, manual);
    clock.advance(5000);
    session.close();
    await manual.create(podNamed("a"));
    expect(await session.next()).toBeUndefined();
    await manual.stop();
  });

  it.each([
    [["a"], ["MODIFIED c"]],
    [
      ["a", "b"],
      ["MODIFIED a", "MODIFIED b", "MODIFIED c"],
    ],
  ])("resumes at a server that has not reached the revision that changed %j", async (changed, expected) => {
    for (const name of ["a", "b", "c"]) await fixture.create(podNamed(name));
    const revision = fixture.cache.revision + 1;
    vi.spyOn(fixture.store, "readRevision").mockResolvedValueOnce(revision);
    const session = await watch({ resourceVersion: String(revision) });
    apply(await Promise.all(changed.map((name) => stored(name))));
    apply([await stored("c")]);
    session.close();
    expect(summary(await take(session, 4))).toEqual(expected);
  });

  it("ends if its reader falls behind the shared history", async () => {
    const session = await watch({});
    await fixture.create(podNamed("p"));
    await change(4000);
    expect(await take(session, 4001)).toHaveLength(4001);
    await change(9000);
    expect(await session.next()).toBeUndefined();
  });

  it("continues after its events have expired, but cannot be resumed before them", async () => {
    const clock = new ManualClock();
    const manual = await startPipeline(createMemoryStore(), clock);
    const session = await watch({}, manual);
    const first = await manual.create(podNamed("a"));
    await manual.create(podNamed("b"));
    expect(await take(session, 2)).toHaveLength(2);
    const resourceVersion = first.metadata.resourceVersion!;
    clock.advance(3 * 60_000);
    expect(summary(await take(await watch({ resourceVersion }, manual), 1))).toEqual(["ADDED b"]);
    await manual.create(podNamed("c"));
    clock.advance(5 * 60_000);
    await expect(watch({ resourceVersion }, manual)).rejects.toThrow("too old resource version");
    await manual.create(podNamed("d"));
    expect(summary(await take(session, 2))).toEqual(["ADDED c", "ADDED d"]);
    await manual.stop();
  });

  it("keeps a bounded history of large objects", async () => {
    const { metadata } = await fixture.create(podNamed("p"));
    const session = await watch({});
    const large = encodeObject({ ...podNamed("p"), metadata: { ...metadata, annotations: { a: "x".repeat(1e6) } } });
    await change(100, large);
    const events = fixture.cache.of(PODS).eventsAfter(fixture.cache.of(PODS).floor, Number.POSITIVE_INFINITY);
    expect(events.length).toBeGreaterThan(10);
    expect(events.length).toBeLessThan(25);
    expect(await take(session, 1)).toHaveLength(1);
    expect(await session.next()).toBeUndefined();
  });
});

describe("lists", () => {
  const names = (items: readonly { object: KubeObject }[]): string[] => items.map((one) => one.object.metadata.name!);

  it("have pages of one revision", async () => {
    for (const name of ["a", "b", "c", "d", "e"]) await fixture.create(podNamed(name));
    const first = await fixture.pipeline.list(ADMIN, pods, { limit: 2 });
    expect([names(first.items), first.remaining]).toEqual([["a", "b"], 3]);
    await fixture.create(podNamed("bb"));
    await fixture.pipeline.delete(ADMIN, { ...pods, name: "d" }, {});
    const second = await fixture.pipeline.list(ADMIN, pods, { limit: 2, continueToken: first.continueToken });
    expect([names(second.items), second.remaining, second.revision]).toEqual([["c", "d"], 1, first.revision]);
    const third = await fixture.pipeline.list(ADMIN, pods, { limit: 2, continueToken: second.continueToken });
    expect([names(third.items), third.continueToken]).toEqual([["e"], undefined]);
  });

  it("have the states of their revision, from the cache as from the store", async () => {
    const create = (name: string) => fixture.create(podNamed(name));
    const remove = (name: string) => fixture.pipeline.delete(ADMIN, { ...pods, name }, {});
    const label = (name: string, turn: string) =>
      fixture.pipeline.patch(ADMIN, { ...pods, name }, { type: "merge", body: { metadata: { labels: { turn } } } });
    const list = async (options: ListOptions) =>
      (await fixture.pipeline.list(ADMIN, pods, options)).items.map(({ object }) => object);
    for (const name of ["a", "b", "bb", "c", "d"]) await create(name);
    const expected = await list({});
    const { continueToken, revision } = await fixture.pipeline.list(ADMIN, pods, { limit: 1 });
    for (const name of ["a", "b", "d"]) await label(name, "1");
    await label("b", "2");
    await remove("c");
    await create("c");
    await create("e");
    await list({});
    const check = async (): Promise<void> => {
      expect(await list({ continueToken })).toEqual(expected.slice(1));
      const exact = { resourceVersion: String(revision), resourceVersionMatch: "Exact" } as const;
      expect(await list({ ...exact, fieldSelector: "metadata.name=b" })).toEqual([expected[1]]);
    };
    await check();
    fixture.cache.of(PODS).expire(fixture.cache.revision, 0);
    expect(fixture.cache.of(PODS).floor).toBeGreaterThan(revision);
    await check();
  });

  it("have pages with a selector", async () => {
    for (let i = 0; i < 7; i++) await fixture.create(podNamed(`p${i}`, { labels: { odd: String(i % 2) } }));
    const seen: string[] = [];
    let continueToken: string | undefined;
    do {
      const page = await fixture.pipeline.list(ADMIN, pods, { limit: 2, labelSelector: "odd=0", continueToken });
      seen.push(...names(page.items));
      continueToken = page.continueToken;
    } while (continueToken !== undefined);
    expect(seen).toEqual(["p0", "p2", "p4", "p6"]);
  });

  it("report an expired or foreign continue token", async () => {
    for (const name of ["a", "b", "c"]) await fixture.create(podNamed(name));
    const first = await fixture.pipeline.list(ADMIN, pods, { limit: 1 });
    const options = { limit: 1, continueToken: first.continueToken };
    const elsewhere = { resource: PODS as Resource, namespace: "kube-system" };
    await expect(fixture.pipeline.list(ADMIN, elsewhere, options)).rejects.toMatchObject({ code: "BadRequest" });
    await fixture.create(podNamed("d"));
    await fixture.store.compact(fixture.cache.revision);
    const expired = await fixture.pipeline.list(ADMIN, pods, options).catch((thrown: unknown) => thrown);
    const status = statusOf(expired);
    expect(status).toMatchObject({ code: 410, reason: "Expired" });
    // The error's continue token resumes the list at the newest revision.
    const rest = await fixture.pipeline.list(ADMIN, pods, { limit: 1, continueToken: status.metadata.continue });
    expect([names(rest.items), rest.remaining]).toEqual([["b"], 2]);
    const last = await fixture.pipeline.list(ADMIN, pods, { continueToken: rest.continueToken });
    expect([names(last.items), last.revision]).toEqual([["c", "d"], rest.revision]);
  });

  it("have the exact revision that a limited list names", async () => {
    const { metadata } = await fixture.create(podNamed("a"));
    const at = { resourceVersion: metadata.resourceVersion };
    await fixture.create(podNamed("b"));
    const list = async (options: ListOptions) => names((await fixture.pipeline.list(ADMIN, pods, options)).items);
    expect(await list({ ...at, limit: 5 })).toEqual(["a"]);
    expect(await list({ ...at, resourceVersionMatch: "Exact" })).toEqual(["a"]);
    expect(await list({ ...at, limit: 5, resourceVersionMatch: "NotOlderThan" })).toEqual(["a", "b"]);
    expect(await list(at)).toEqual(["a", "b"]);
    await fixture.store.compact(fixture.cache.revision);
    await expect(list({ ...at, limit: 5 })).rejects.toThrow("The resourceVersion for the provided list is too old");
    await expect(list({ ...at, continueToken: "x" })).rejects.toThrow("not allowed when using continue");
  });

  it("include every acknowledged write at all servers", async () => {
    const other = await startPipeline(fixture.store);
    for (let i = 0; i < 20; i++) {
      await fixture.create(podNamed(`p${i}`));
      expect((await other.pipeline.list(ADMIN, pods, {})).items).toHaveLength(i + 1);
    }
    other.cache.stop();
  });

  it("return only their own kind", async () => {
    await fixture.create(podNamed("a"));
    expect((await fixture.pipeline.list(ADMIN, maps, {})).items).toEqual([]);
    const unknown = fixture.pipeline.list(ADMIN, maps, { fieldSelector: "spec.nodeName=x" });
    await expect(unknown).rejects.toThrow("field label not supported: spec.nodeName");
  });
});
