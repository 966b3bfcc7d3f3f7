import { ActorSystem } from "@trireme/actor";
import { AssertionError, ManualClock, TriremeError } from "@trireme/base";
import { createRegistry } from "@trireme/telemetry";
import { describe, expect, it, vi } from "vitest";
import { type ControllerOptions, type KeySource, createController } from "./controller.ts";

/** A key source controlled by the test. */
function source(initial: readonly string[] = []) {
  const adders = new Set<(key: string) => void>();
  const keys = new Set(initial);
  const made: KeySource = {
    synced: Promise.resolve(),
    subscribe(add) {
      adders.add(add);
      for (const key of keys) add(key);
      return () => adders.delete(add);
    },
  };
  const change = (key: string): void => {
    keys.add(key);
    for (const add of adders) add(key);
  };
  return { made, change, adders };
}

function setup(options: Partial<ControllerOptions> = {}) {
  const clock = new ManualClock();
  const escalated: unknown[] = [];
  const registry = createRegistry({ processMetrics: false });
  const system = new ActorSystem({
    component: "controllers",
    clock,
    registry,
    schedule: (turn) => queueMicrotask(turn),
    onEscalate: ({ error }) => escalated.push(error),
  });
  const from = source(["ns/a"]);
  const done: string[] = [];
  const controller = createController({
    name: "deployment",
    sources: [from.made],
    reconcile: async (key) => void done.push(key),
    system,
    clock,
    registry,
    ...options,
  });
  const settle = async (): Promise<void> => {
    for (let i = 0; i < 60; i++) await Promise.resolve();
  };
  return { clock, controller, from, done, settle, registry, system, escalated };
}

describe("controller", () => {
  it("reconciles every key at start, on each change and on resync", async () => {
    const { controller, from, done, settle, clock } = setup();
    controller.start();
    await settle();
    from.change("ns/b");
    from.change("ns/b");
    await settle();
    expect(done).toEqual(["ns/a", "ns/b"]);
    clock.advance(600_000);
    await settle();
    expect(done).toEqual(["ns/a", "ns/b", "ns/a", "ns/b"]);
    expect(from.adders.size).toBe(1);
  });

  it("never reconciles a key concurrently, and no more keys at once than it has workers", async () => {
    let running = 0;
    let most = 0;
    const active = new Set<string>();
    const waiting: (() => void)[] = [];
    const { controller, from, settle } = setup({
      workers: 2,
      reconcile: async (key) => {
        expect(active.has(key)).toBe(false);
        active.add(key);
        running += 1;
        most = Math.max(most, running);
        await new Promise<void>((resolve) => waiting.push(resolve));
        running -= 1;
        active.delete(key);
      },
    });
    controller.start();
    for (const key of ["b", "c", "d"]) from.change(key);
    await settle();
    from.change("ns/a");
    await settle();
    expect([running, most]).toEqual([2, 2]);
    let finished = 0;
    while (waiting.length > 0) {
      waiting.shift()!();
      finished += 1;
      await settle();
    }
    // Each of the four keys is reconciled once; the key that changed in the meantime is reconciled again.
    expect([finished, most]).toEqual([5, 2]);
  });

  it("retries with backoff, not after a fenced failure, and requeues on request", async () => {
    const failures: Record<string, Error | undefined> = {
      "ns/a": new TriremeError("Conflict", "changed"),
      fenced: new TriremeError("Fenced", "deposed"),
    };
    const tries: string[] = [];
    const { controller, from, settle, clock, registry } = setup({
      reconcile: async (key) => {
        tries.push(key);
        if (failures[key] !== undefined) throw failures[key];
        return key === "again" ? { requeueAfterMs: 500 } : undefined;
      },
    });
    controller.start();
    for (const key of ["fenced", "again"]) from.change(key);
    await settle();
    clock.advance(10);
    await settle();
    expect(tries).toEqual(["ns/a", "fenced", "again", "ns/a"]);
    failures["ns/a"] = undefined;
    clock.advance(20);
    await settle();
    clock.advance(470);
    await settle();
    expect(tries.slice(4)).toEqual(["ns/a", "again"]);
    const text = await registry.render();
    expect(text).toContain('tri_controller_reconcile_total{controller="deployment",result="error"} 2');
    expect(text).toContain('tri_controller_reconcile_total{controller="deployment",result="requeue"} 2');
  });

  it("stops: aborts, waits for reconciliations in flight, takes no new keys; and starts again", async () => {
    let finish: () => void = () => {};
    let aborted = false;
    const { controller, from, settle, done } = setup({
      reconcile: async (key, signal) => {
        done.push(key);
        await new Promise<void>((resolve) => (finish = resolve));
        aborted = signal.aborted;
      },
    });
    controller.start();
    await settle();
    let stopped = false;
    const stopping = controller.stop().then(() => (stopped = true));
    from.change("ns/b");
    await settle();
    expect([stopped, done]).toEqual([false, ["ns/a"]]);
    finish();
    await stopping;
    expect(aborted).toBe(true);
    controller.start();
    await settle();
    expect(done).toEqual(["ns/a", "ns/a", "ns/b"]);
  });

  it("escalates a failed assertion in a reconciler", async () => {
    const { controller, settle, escalated } = setup({
      reconcile: async () => {
        throw new AssertionError("never");
      },
    });
    controller.start();
    await settle();
    expect(String(escalated[0])).toContain("never");
  });

  it("restarts after a source has failed, reconciles every key, and counts the restart", async () => {
    const { controller, settle, clock, done, registry, system, from } = setup();
    vi.spyOn(from.made, "subscribe").mockImplementationOnce(() => {
      throw new Error("injected");
    });
    controller.start();
    await settle();
    expect(done).toEqual([]);
    clock.advance(100);
    await settle();
    expect(done).toEqual(["ns/a"]);
    expect(await registry.render()).toContain('tri_actor_restarts_total{behaviour="controller"} 1');
    expect(system.status()).toMatchObject([
      { component: "controllers", behaviour: "controller", id: "deployment", restarts: 1 },
    ]);
  });

  it("does not reconcile a key after a restart or a new start while its earlier reconciliation runs", async () => {
    const finishes: (() => void)[] = [];
    const { controller, settle, clock, from } = setup({
      reconcile: () => new Promise<void>((resolve) => finishes.push(resolve)),
    });
    const restart = async (): Promise<void> => {
      vi.spyOn(from.made, "subscribe").mockImplementationOnce(() => {
        throw new Error("injected");
      });
      clock.advance(600_000);
      await settle();
      clock.advance(100);
    };
    const startAgain = async (): Promise<void> => {
      void controller.stop();
      controller.start();
    };
    controller.start();
    await settle();
    for (const interrupt of [restart, startAgain]) {
      await interrupt();
      await settle();
      expect(finishes).toHaveLength(1);
      finishes.pop()!();
      await settle();
      expect(finishes).toHaveLength(1);
    }
  });

  it("loses no key of a burst, and reconciles each once", async () => {
    const { controller, from, settle, done, registry } = setup();
    controller.start();
    await settle();
    for (let i = 0; i < 4000; i++) from.change(`ns/${i % 2000}`);
    await new Promise(setImmediate);
    expect([done.length, new Set(done).size]).toEqual([2001, 2001]);
    expect(await registry.render()).toContain('workqueue_adds_total{name="deployment"} 2001');
  });

  it("counts its work queue towards the depth of its mailbox", async () => {
    const { controller, from, settle, registry, system } = setup({
      workers: 1,
      reconcile: () => new Promise(() => {}),
    });
    controller.start();
    for (const key of ["b", "c"]) from.change(key);
    await settle();
    expect(system.status()).toMatchObject([{ mailboxDepth: 2 }]);
    expect(await registry.render()).toContain('tri_actor_mailbox_depth{behaviour="controller"} 2');
    void controller.stop();
    expect(system.status()).toEqual([]);
  });
});
