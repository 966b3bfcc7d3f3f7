import type { Event, KubeObject } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { createEventRecorder } from "./event-recorder.ts";

const POD: KubeObject = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "a", namespace: "ns", uid: "u", resourceVersion: "7" },
};

function setup() {
  const clock = new ManualClock(Date.parse("2026-11-22T10:00:00Z"));
  const created: Event[] = [];
  const patched: [string, unknown][] = [];
  const state = { broken: false };
  const resource = () => ({
    create: async (event: Event) => {
      if (state.broken) throw new TriremeError("ServiceUnavailable", "away");
      created.push(event);
    },
    patch: async (name: string, { body }: { body: unknown }) => void patched.push([name, body]),
  });
  const client = { resource } as unknown as ApiClient;
  const recorder = createEventRecorder({ client, component: "test", host: "h", clock, log: silentLogger });
  const settle = async (steps = 5): Promise<void> => {
    for (let i = 0; i < steps; i++) {
      clock.advance(200);
      for (let turn = 0; turn < 200; turn++) await Promise.resolve();
    }
  };
  return { clock, created, patched, recorder, settle, state };
}

describe("the event recorder", () => {
  it("writes events that kubectl understands", async () => {
    const { created, recorder, settle } = setup();
    recorder.normal(POD, "Scheduled", "Successfully assigned ns/a to n1");
    await settle();
    expect(created).toMatchObject([
      {
        metadata: { namespace: "ns" },
        involvedObject: { kind: "Pod", name: "a", namespace: "ns", uid: "u", apiVersion: "v1", resourceVersion: "7" },
        type: "Normal",
        reason: "Scheduled",
        message: "Successfully assigned ns/a to n1",
        source: { component: "test", host: "h" },
        firstTimestamp: "2026-11-22T10:00:00Z",
        lastTimestamp: "2026-11-22T10:00:00Z",
        count: 1,
      },
    ]);
    expect(created[0]!.metadata.name).toMatch(/^a\.[0-9a-f]+$/);
  });

  it("does not count an event with another action as a repetition", async () => {
    const { created, recorder, settle } = setup();
    for (const action of ["first", "second"]) recorder.warning(POD, "Failed", "the same", { action });
    await settle();
    expect(created.map(({ action }) => action)).toEqual(["first", "second"]);
  });

  it("writes the event of a namespace while another one fills the queue", async () => {
    const { created, recorder, settle } = setup();
    for (let i = 0; i < 9000; i++) recorder.normal({ metadata: { name: `p${i}`, namespace: "flood" } }, "Flood", "");
    recorder.normal(POD, "Scheduled", "");
    await settle(1);
    recorder.stop();
    expect(created[1]?.reason).toBe("Scheduled");
  });

  it("writes few events while a burst continues, and all of them afterwards", async () => {
    const { created, recorder, settle } = setup();
    for (let i = 0; i < 200; i++) {
      recorder.normal({ ...POD, metadata: { name: `p${i}` } }, "Scheduled", "assigned");
      if (i % 10 === 9) await settle(1);
      if (i === 100) expect(created).toHaveLength(0);
    }
    expect(created).toHaveLength(64);
    await settle();
    expect(created).toHaveLength(200);
  });

  it("keeps up with a steady rate of events", async () => {
    const { created, recorder, settle } = setup();
    const perSecond = 50;
    for (let i = 0; i < 60 * perSecond; i++) {
      recorder.normal({ ...POD, metadata: { name: `p${i}` } }, "Scheduled", "assigned");
      if (i % 10 === 9) await settle(1);
    }
    expect(created.length).toBeGreaterThanOrEqual((60 - 13) * perSecond);
  });

  it("does not defer a warning, and merges the repeats of a batch", async () => {
    const { created, patched, recorder, settle } = setup();
    for (let i = 0; i < 3; i++) recorder.warning(POD, "Unhealthy", "refused");
    await settle(1);
    expect([created, patched]).toMatchObject([[{ count: 3 }], []]);
  });

  it("increments the count of a repeated event", async () => {
    const { created, patched, recorder, settle } = setup();
    for (let i = 0; i < 3; i++) {
      recorder.warning(POD, "FailedScheduling", "no room");
      await settle();
    }
    recorder.warning(POD, "FailedScheduling", "other words");
    await settle();
    expect(created).toHaveLength(2);
    expect(patched.map(([name, body]) => [name, (body as { count: number }).count])).toEqual([
      [created[0]!.metadata.name, 2],
      [created[0]!.metadata.name, 3],
    ]);
  });

  it("limits the events per object", async () => {
    const { created, recorder, settle } = setup();
    for (let i = 0; i < 200; i++) recorder.normal(POD, "Loop", `turn ${i}`);
    recorder.normal({ ...POD, metadata: { name: "b", namespace: "ns", uid: "other" } }, "Quiet", "once");
    await settle();
    expect(created.filter((event) => event.reason === "Loop")).toHaveLength(25);
    expect(created.filter((event) => event.reason === "Quiet")).toHaveLength(1);
  });

  it("never throws, and truncates long messages", async () => {
    const { created, recorder, settle, state } = setup();
    state.broken = true;
    recorder.normal(POD, "Lost", "while the API is away");
    await settle();
    state.broken = false;
    recorder.normal(POD, "Long", "x".repeat(5000));
    await settle();
    expect(created.map((event) => [event.reason, event.message!.length])).toEqual([["Long", 1024]]);
  });

  it("creates a new event if writing the first one failed", async () => {
    const { created, patched, recorder, settle, state } = setup();
    state.broken = true;
    recorder.normal(POD, "Again", "words");
    await settle();
    state.broken = false;
    recorder.normal(POD, "Again", "words");
    await settle();
    expect([created.length, patched.length]).toEqual([1, 0]);
  });
});
