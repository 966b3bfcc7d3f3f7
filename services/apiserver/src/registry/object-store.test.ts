import { TriremeError } from "@trireme/base";
import { CONFIGMAPS, type ConfigMap, type Resource } from "@trireme/api";
import { type StoreClient, createMemoryStore } from "@trireme/store-client";
import { describe, expect, it } from "vitest";
import { ADMIN, startPipeline } from "../../testing/fixture.ts";
import { withAppliedOnce } from "../storage/applied-once.ts";
import { ObjectStore } from "./object-store.ts";

const at = (name: string) => ({ resource: CONFIGMAPS as Resource, namespace: "default", name });
const map = (name: string, data: Record<string, string> = {}) =>
  ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data }) as never;

/** Returns a store that can report an unknown outcome for its next write, with or without applying the write. */
function unsureStore(): { store: StoreClient; failNext(happens: boolean): void } {
  const inner = createMemoryStore();
  let next: boolean | undefined;
  const store: StoreClient = {
    ...inner,
    async txn(request) {
      const happens = next;
      next = undefined;
      if (happens === undefined) return inner.txn(request);
      if (happens) await inner.txn(request);
      throw new TriremeError("Unknown", "no response");
    },
  };
  return { store: withAppliedOnce(store), failNext: (happens) => (next = happens) };
}

describe("a write without a response", () => {
  it("is detected if it has succeeded", async () => {
    const { store, failNext } = unsureStore();
    const fixture = await startPipeline(store);
    failNext(true);
    const created = await fixture.create(map("a", { n: "1" }));
    failNext(true);
    const body = { data: { n: "2" } };
    const { object } = await fixture.pipeline.patch(ADMIN, at("a"), { type: "merge", body });
    expect([created.metadata.uid, (object as ConfigMap).data]).toEqual([object.metadata.uid, { n: "2" }]);
    const read = await fixture.pipeline.get(ADMIN, at("a"));
    expect(read.object.metadata.resourceVersion).toBe(object.metadata.resourceVersion);
    await fixture.stop();
  });

  it("is sent again if it was lost, and a deletion is detected too", async () => {
    const { store, failNext } = unsureStore();
    const fixture = await startPipeline(store);
    failNext(false);
    await fixture.create(map("a"));
    failNext(true);
    await fixture.pipeline.delete(ADMIN, at("a"), {});
    await expect(fixture.pipeline.get(ADMIN, at("a"))).rejects.toMatchObject({ code: "NotFound" });
    await fixture.stop();
  });
});

describe("a write with a stale cache", () => {
  it("reports an exception that is no rejection, even if the next decision would succeed", async () => {
    const fixture = await startPipeline();
    let decisions = 0;
    const write = new ObjectStore(fixture.store, fixture.cache).write(at("a"), {}, () => {
      decisions += 1;
      if (decisions === 1) throw new TypeError("a bug");
      return { next: map("a") };
    });
    await expect(write).rejects.toThrow("a bug");
    await fixture.stop();
  });

  it("is decided again on the current state", async () => {
    const store = createMemoryStore();
    const behind = await startPipeline(store);
    const ahead = await startPipeline(store);
    await ahead.create(map("a", { n: "1" }));
    await behind.pipeline.get(ADMIN, at("a"));
    behind.cache.stop();
    await ahead.pipeline.patch(ADMIN, at("a"), { type: "merge", body: { data: { n: "2" } } });
    const stale = behind.pipeline.patch(ADMIN, at("a"), { type: "merge", body: { data: { m: "1" } } });
    expect(((await stale).object as ConfigMap).data).toEqual({ n: "2", m: "1" });
    const test = [{ op: "test", path: "/data/n", value: "2" }];
    await behind.pipeline.patch(ADMIN, at("a"), { type: "json", body: test });
    await ahead.pipeline.delete(ADMIN, at("a"), {});
    await expect(behind.pipeline.delete(ADMIN, at("a"), {})).rejects.toMatchObject({ code: "NotFound" });
    await behind.create(map("a", { n: "3" }));
    await ahead.stop();
  });
});

describe("a string with half of a surrogate pair", () => {
  it("is the same in the response and at every server, with U+FFFD as in Kubernetes", async () => {
    const store = createMemoryStore();
    const writer = await startPipeline(store);
    const other = await startPipeline(store);
    await writer.create(map("a", { created: "x\ud800y" }));
    const body = { data: { patched: "\udc00😀" } };
    const { object } = await writer.pipeline.patch(ADMIN, at("a"), { type: "merge", body });
    expect((object as ConfigMap).data).toEqual({ created: "x\ufffdy", patched: "\ufffd😀" });
    for (const { pipeline } of [writer, other]) expect((await pipeline.get(ADMIN, at("a"))).object).toEqual(object);
    other.cache.stop();
    await writer.stop();
  });
});
