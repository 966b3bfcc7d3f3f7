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
    queue.renew("a");
    clock.advance(999);
    expect(await started()).toBe("a");
    clock.advance(1);
    expect(await started()).toBe("abc");
    queue.renew("a");
    queue.release("a");
    expect(await started()).toBe("abc");
  });

  it("serves namespaces round-robin", async () => {
    const { queue, add, started } = setUp();
    add("abcd");
    add("x", "other");
    queue.release("a");
    expect(await started()).toBe("abx");
  });

  it("resets the window when it is idle", async () => {
    const { queue, add, started } = setUp();
    add("a");
    queue.release("a");
    add("bc");
    expect(await started()).toBe("ab");
  });
});
