import type { Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { RETRY_BACKOFF, SchedulingQueue, UNSCHEDULABLE_RETRY_MS } from "./queue.ts";

const NO_ROOM = new Set(["NodeResourcesFit"] as const);

function pod(name: string, spec: Partial<Pod["spec"]> = {}, uid = name): Pod {
  return { metadata: { name, namespace: "ns", uid }, spec: { containers: [], ...spec } };
}

function popName(queue: SchedulingQueue, now: number): string | undefined {
  return queue.pop(now)?.metadata.name;
}

describe("SchedulingQueue", () => {
  it("returns pods by priority, then by arrival", () => {
    const queue = new SchedulingQueue();
    for (const one of [pod("a"), pod("b"), pod("urgent", { priority: 10 })]) queue.add(one);
    expect([popName(queue, 0), popName(queue, 0), popName(queue, 0), popName(queue, 0)]).toEqual([
      "urgent",
      "a",
      "b",
      undefined,
    ]);
  });

  it("serves the namespaces of one priority round-robin", () => {
    const queue = new SchedulingQueue();
    const pods = [pod("a"), pod("b"), { ...pod("x"), metadata: { name: "x", namespace: "other", uid: "x" } }];
    for (const one of pods) queue.add(one);
    expect(pods.map(() => popName(queue, 0))).toEqual(["a", "x", "b"]);
  });

  it("never returns a pod in flight; adding it again changes nothing", () => {
    const queue = new SchedulingQueue();
    queue.add(pod("a"));
    queue.pop(0);
    queue.add(pod("a"));
    expect(popName(queue, 0)).toBeUndefined();
    queue.remove("ns/a");
    expect(queue.counts().inFlight).toBe(0);
  });

  it("keeps an unschedulable pod until a cluster event, a change of its spec, or a minute passes", () => {
    const unschedulable = (): SchedulingQueue => {
      const queue = new SchedulingQueue();
      queue.add(pod("a"));
      queue.pop(0);
      queue.reject(pod("a"), NO_ROOM);
      queue.requeue(pod("a"), 0);
      return queue;
    };
    expect(popName(unschedulable(), UNSCHEDULABLE_RETRY_MS - 1)).toBeUndefined();
    expect(popName(unschedulable(), UNSCHEDULABLE_RETRY_MS)).toBe("a");
    const afterEvent = unschedulable();
    afterEvent.notify({ type: "storageChanged" });
    expect(afterEvent.nextReadyAt()).toBe(UNSCHEDULABLE_RETRY_MS);
    afterEvent.notify({ type: "podRemoved" });
    expect(popName(afterEvent, 1)).toBeUndefined();
    expect(afterEvent.nextReadyAt()).toBe(RETRY_BACKOFF.baseMs);
    expect(popName(afterEvent, RETRY_BACKOFF.baseMs)).toBe("a");
    const changed = unschedulable();
    changed.add(pod("a", { nodeSelector: { disk: "ssd" } }));
    expect(popName(changed, 1)).toBe("a");
    const statusOnly = unschedulable();
    statusOnly.add({ ...pod("a"), status: { phase: "Pending" } });
    expect(popName(statusOnly, 1)).toBeUndefined();
  });

  it("does not lose a cluster event during an attempt", () => {
    const queue = new SchedulingQueue();
    queue.add(pod("a"));
    queue.pop(0);
    queue.reject(pod("a"), NO_ROOM);
    queue.notify({ type: "podRemoved" });
    queue.requeue(pod("a"), 0);
    expect(queue.nextReadyAt()).toBe(RETRY_BACKOFF.baseMs);
  });

  it("backs off exponentially up to the limit", () => {
    const queue = new SchedulingQueue();
    queue.add(pod("a"));
    const waits: number[] = [];
    let now = 0;
    for (let i = 0; i < 10; i++) {
      expect(popName(queue, now)).toBe("a");
      queue.retry(pod("a"), now);
      waits.push(queue.nextReadyAt() - now);
      now = queue.nextReadyAt();
    }
    expect(waits).toEqual([100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000, 10_000]);
  });

  it("treats a recreated pod of the same name as new", () => {
    const queue = new SchedulingQueue();
    queue.add(pod("a"));
    queue.pop(0);
    queue.reject(pod("a"), NO_ROOM);
    queue.requeue(pod("a"), 0);
    queue.add(pod("a", {}, "second-life"));
    expect(queue.pop(1)?.metadata.uid).toBe("second-life");
  });
});
