import { ManualClock, sleep } from "@trireme/base";
import { EVENTS, type KubeObject, type Resource } from "@trireme/api";
import { silentLogger } from "@trireme/telemetry";
import { createMemoryStore } from "@trireme/store-client";
import { expect, it, vi } from "vitest";
import { ADMIN, startPipeline } from "../../testing/fixture.ts";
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
