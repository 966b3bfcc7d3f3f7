import { setImmediate } from "node:timers/promises";
import { ManualClock, sleep } from "@trireme/base";
import { EVENTS, type KubeObject, type Resource } from "@trireme/api";
import { silentLogger } from "@trireme/telemetry";
import { createMemoryStore } from "@trireme/store-client";
import { expect, it, vi } from "vitest";
import { ADMIN, startPipeline } from "../../testing/fixture.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { EventExpiry } from "./event-expiry.ts";

const MINUTE = 60_000;

it("deletes Events one hour after their last write, whatever times they contain", async () => {
  const clock = new ManualClock(Date.parse("2026-11-22T10:00:00Z"));
  const fixture = await startPipeline(createMemoryStore(), clock);
  const expiry = new EventExpiry(fixture.pipeline, fixture.cache, clock, silentLogger);
  const names = (): (string | undefined)[] =>
    [...fixture.cache.of(EVENTS as Resource).range("")].map(({ object }) => object.metadata.name);
  const create = (name: string, lastTimestamp: string): Promise<KubeObject> => {
    const involvedObject = { kind: "Pod", name: "p", namespace: "default" };
    const event = { apiVersion: "v1", kind: "Event", metadata: { name }, involvedObject, lastTimestamp };
    return fixture.create(event as unknown as KubeObject);
  };
  const pass = async (minutes: number): Promise<void> => {
    for (let i = 0; i < minutes; i++) {
      clock.advance(MINUTE);
      // The next sweep is scheduled only after the deletions complete.
      await sleep(5);
    }
  };
  try {
    expiry.start();
    await create("dated-later", "2099-01-01T00:00:00Z");
    await create("repeated", "2026-11-22T10:00:00Z");
    await pass(58);
    const target = { resource: EVENTS as Resource, namespace: "default", name: "repeated" };
    await fixture.pipeline.patch(ADMIN, target, { type: "merge", body: { count: 2 } });
    await create("dated-earlier", "2001-01-01T00:00:00Z");
    expect(names()).toHaveLength(3);
    await pass(5);
    await vi.waitFor(() => expect(names().toSorted()).toEqual(["dated-earlier", "repeated"]), 10_000);
  } finally {
    expiry.stop();
    await fixture.stop();
  }
});

it.each([
  [0, ["5", "4"]],
  [1, []],
])("deletes the oldest of 302 young Events if their namespace has %i pods", async (pods, expected) => {
  const events = Array.from({ length: 302 }, (_, i) => ({
    path: `blog/${i}`,
    revision: i === 4 || i === 5 ? 6 - i : 10 + i,
    object: { metadata: { namespace: "blog", name: String(i) } },
  }));
  const deleted: string[] = [];
  const pipeline = { delete: async (_: unknown, { name }: { name: string }) => deleted.push(name) };
  const of = (resource: Resource) => ({ range: () => (resource === EVENTS ? events : events.slice(0, pods)) });
  const clock = new ManualClock();
  new EventExpiry(pipeline as unknown as RequestPipeline, { of } as unknown as WatchCache, clock, silentLogger).start();
  clock.advance(MINUTE);
  await setImmediate();
  expect(deleted).toEqual(expected);
});

it.each([
  { trait: "are terminating", metadata: { deletionTimestamp: "2026-11-22T10:00:00Z" }, fails: false, attempts: 0 },
  { trait: "are many", metadata: {}, fails: false, attempts: 999 },
  { trait: "cannot be deleted", metadata: {}, fails: true, attempts: 999 },
])("deletes the Event of a namespace although those of another $trait", async ({ metadata, fails, attempts }) => {
  const states = [...Array.from({ length: 1100 }, () => "blog"), "shop"].map((namespace, i) => ({
    path: `${namespace}/${i}`,
    revision: 1,
    object: { metadata: { namespace, name: String(i), ...(namespace === "blog" && metadata) } },
  }));
  const deleted: string[] = [];
  const pipeline = {
    async delete(_: unknown, { namespace }: { namespace: string }) {
      deleted.push(namespace);
      if (fails && namespace === "blog") throw new Error("denied");
    },
  } as unknown as RequestPipeline;
  const clock = new ManualClock();
  const cache = { of: () => ({ range: () => states }) } as unknown as WatchCache;
  new EventExpiry(pipeline, cache, clock, silentLogger).start();
  for (let minute = 0; minute <= 60; minute++) {
    clock.advance(MINUTE);
    await setImmediate();
  }
  expect(deleted).toContain("shop");
  expect(deleted).toHaveLength(attempts + 1);
});
