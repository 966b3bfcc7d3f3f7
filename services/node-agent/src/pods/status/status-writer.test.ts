import type { Pod, PodStatus } from "@trireme/api";
import { ManualClock, TriremeError, systemClock } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it, onTestFinished } from "vitest";
import { StatusWriter } from "./status-writer.ts";

const pod = (resourceVersion: string, status: PodStatus = {}): Pod => ({
  metadata: { name: "p", namespace: "default", uid: "u", resourceVersion },
  spec: { containers: [] },
  status,
});
const ready = (status: string): PodStatus => ({ phase: "Running", conditions: [{ type: "Ready", status }] });

/** A fake API that holds one pod. Records writes and can reject them. */
class OnePod {
  now = pod("1", { phase: "Running", conditions: [{ type: "PodScheduled", status: "True" }] });
  writes: PodStatus[] = [];
  /** The pod's phase at the time of each delete request. */
  deletions: unknown[] = [];
  fail: TriremeError[] = [];
  readonly client = {
    resource: () => ({
      get: async () => this.now,
      delete: async () => void this.deletions.push(this.now.status?.phase),
      updateStatus: async (object: Pod) => {
        const failure = this.fail.shift();
        if (failure !== undefined) throw failure;
        if (object.metadata.resourceVersion !== this.now.metadata.resourceVersion) {
          throw new TriremeError("Conflict", "modified");
        }
        this.writes.push(object.status!);
        this.now = pod(String(Number(this.now.metadata.resourceVersion) + 1), object.status);
        return this.now;
      },
    }),
  } as unknown as ApiClient;

  sink(cached: () => Pod | undefined = () => this.now) {
    const options = { client: this.client, pods: { get: cached }, clock: systemClock, log: silentLogger };
    const writer = new StatusWriter(options);
    // Ends the retries, which would otherwise continue during later files.
    onTestFinished(() => writer.delete("u"));
    return writer;
  }

  async until(count: number): Promise<void> {
    await expect.poll(() => this.writes, { interval: 5 }).toHaveLength(count);
  }
}

describe("StatusWriter", () => {
  it("writes readiness at once, keeps foreign conditions, and batches a burst", async () => {
    const api = new OnePod();
    const sink = api.sink();
    sink.report(api.now, ready("True"));
    await api.until(1);
    expect(api.writes[0]!.conditions!.map((c) => c.type)).toEqual(["Ready", "PodScheduled"]);
    sink.report(api.now, { ...ready("True"), podIP: "10.0.0.1" });
    sink.report(api.now, { ...ready("True"), podIP: "10.0.0.2" });
    sink.report(api.now, { ...ready("False"), podIP: "10.0.0.3" });
    await api.until(2);
    expect(api.writes[1]!.podIP).toBe("10.0.0.3");
  });

  it("retries with the current object after a conflict, and while the API is unavailable", async () => {
    const api = new OnePod();
    const stale = pod("0");
    api.fail = [new TriremeError("ServiceUnavailable", "away"), new TriremeError("Conflict", "modified")];
    api.sink(() => stale).report(stale, ready("True"));
    await api.until(1);
  });

  it("writes the last status before it deletes a pod with finalizers", async () => {
    for (const finalizers of [undefined, ["example.com/hold"]]) {
      const api = new OnePod();
      const sink = api.sink();
      const held: Pod = { ...api.now, metadata: { ...api.now.metadata, ...(finalizers && { finalizers }) } };
      sink.report(held, { phase: "Failed", conditions: [] });
      await sink.remove(held);
      expect(api.deletions).toEqual([finalizers === undefined ? "Running" : "Failed"]);
    }
  });

  it("never writes to another pod of the same name", async () => {
    const api = new OnePod();
    api.now = { ...api.now, metadata: { ...api.now.metadata, uid: "other" } };
    const old = pod("0");
    api.sink(() => undefined).report(old, ready("True"));
    await new Promise((resolve) => setTimeout(resolve, 50));
    expect(api.writes).toEqual([]);
  });
});

it("writes the status of a terminating pod within 2 s, even if it keeps changing", async () => {
  const clock = new ManualClock();
  const written: Pod[] = [];
  const updateStatus = async (next: Pod): Promise<Pod> => {
    written.push(next);
    return next;
  };
  const client = { resource: () => ({ updateStatus }) } as unknown as ApiClient;
  const writer = new StatusWriter({ client, pods: { get: () => undefined }, clock, log: silentLogger });
  const metadata = { name: "a", uid: "u", deletionTimestamp: "2026-11-22T10:00:00Z" };
  for (const message of ["first", "second"]) {
    writer.report({ metadata, spec: { containers: [] } }, { message });
    await new Promise(setImmediate);
    clock.advance(1000);
    await new Promise(setImmediate);
  }
  expect(written.map(({ status }) => status?.message)).toEqual(["second"]);
});

it("writes the status of another namespace before the backlog of one", async () => {
  const written: unknown[] = [];
  const updateStatus = async (next: Pod): Promise<Pod> => {
    written.push(next.metadata.namespace);
    return next;
  };
  const client = { resource: () => ({ updateStatus }) } as unknown as ApiClient;
  const clock = new ManualClock();
  const writer = new StatusWriter({ client, pods: { get: () => undefined }, clock, log: silentLogger });
  for (const [i, namespace] of [...Array<string>(50).fill("flood"), "other"].entries())
    writer.report({ metadata: { namespace, name: `p${i}`, uid: `u${i}` }, spec: { containers: [] } }, ready("True"));
  clock.advance(60_000);
  await expect.poll(() => written).toHaveLength(51);
  // It follows the 16 writes in flight, and one turn of the flood.
  expect(written.indexOf("other")).toBe(17);
});
