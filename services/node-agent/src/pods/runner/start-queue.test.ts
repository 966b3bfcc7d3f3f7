import { ManualClock } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { StartQueue } from "./start-queue.ts";

function setUp() {
  const clock = new ManualClock();
  const queue = new StartQueue({ initial: 1, max: 3 }, clock);
  let started = "";
  const add = (uids: string, namespace = "ns"): void => {
    for (const uid of uids) void queue.acquire(uid, namespace).then(() => (started += uid));
  };
  return { clock, queue, add, started: () => Promise.resolve().then(() => started) };
}

describe("StartQueue", () => {
  it("starts pods in order, and widens the window up to its maximum", async () => {
    const { queue, add, started } = setUp();
    add("abcdefgh");
    expect(await started()).toBe("a");
    queue.release("a");
    expect(await started()).toBe("abc");
    queue.release("b");
    expect(await started()).toBe("abcde");
    queue.release("c");
    expect(await started()).toBe("abcdef");
  });

  it("releases the slot of a pod that makes no progress, once", async () => {
    const { clock, queue, add, started } = setUp();
    add("abcd");
    clock.advance(999);
    queue.renew("a", "inRuntime");
    clock.advance(3999);
    expect(await started()).toBe("a");
    clock.advance(1);
    expect(await started()).toBe("abc");
    queue.renew("a", "waiting");
    queue.release("a");
    expect(await started()).toBe("abc");
  });

  it.each([
    ["one project after the other", "abc", "abcXYZ123"],
    ["the rest of a large project after the others", "abcdefghij", "abcdefghXYZ123ij"],
  ])("starts %s, even if no pod makes progress", async (_, first, order) => {
    const { clock, add, started } = setUp();
    for (const uids of [first, "XYZ", "123"]) add(uids, uids);
    clock.advance(60_000);
    expect(await started()).toBe(order);
  });

  it("completes a project before it begins another, if a pod comes late", async () => {
    const { queue, add, started } = setUp();
    for (const uid of "aWXYZ") add(uid, uid);
    queue.release("a");
    add("b", "a");
    queue.release("W");
    expect(await started()).toBe("aWXbY");
  });

  it("resets the window when it is idle", async () => {
    const { queue, add, started } = setUp();
    add("a");
    queue.release("a");
    add("bc");
    expect(await started()).toBe("ab");
  });
});
