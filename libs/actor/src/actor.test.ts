import { AssertionError, ManualClock } from "@trireme/base";
import { createRegistry, silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { type ActorSpec, ActorSystem, type Behaviour } from "./index.ts";
import { actorsPage } from "./page.ts";
import type { Escalation } from "./types.ts";

type Message = { type: "add"; n: number } | { type: "fail"; error: Error } | { type: "fork"; n: number };
type Effect = { type: "total"; total: number } | { type: "async"; n: number };

const adder: Behaviour<number, Message, Effect> = {
  name: "adder",
  initial: () => 0,
  receive(state, message) {
    switch (message.type) {
      case "add":
        return { state: state + message.n, effects: [{ type: "total", total: state + message.n }] };
      case "fail":
        throw message.error;
      case "fork":
        return { state, effects: [{ type: "async", n: message.n }] };
    }
  },
};

/** An actor system whose turns run only when the test calls `tick` or `settle`. */
function setup() {
  const clock = new ManualClock();
  const turns: (() => void)[] = [];
  const restarted: unknown[] = [];
  const escalated: Escalation[] = [];
  const registry = createRegistry({ processMetrics: false });
  const system = new ActorSystem({
    component: "test",
    clock,
    registry,
    schedule: (turn) => turns.push(turn),
    log: { ...silentLogger, warn: (_, keys) => void restarted.push(keys) },
    onEscalate: (escalation) => escalated.push(escalation),
  });
  const tick = (): void => turns.shift()?.();
  const settle = (): void => {
    while (turns.length > 0) tick();
  };
  const totals: number[] = [];
  const spec: ActorSpec<number, Message, Effect> = {
    id: "a",
    behaviour: adder,
    execute(effect) {
      if (effect.type === "total") totals.push(effect.total);
    },
  };
  return { clock, tick, settle, turns, restarted, escalated, registry, system, spec, totals };
}

describe("actor", () => {
  it("handles messages in order, one at a time, never inside send", () => {
    const { system, spec, settle, totals } = setup();
    const ref = system.spawn(spec);
    for (let n = 1; n <= 3; n++) ref.send({ type: "add", n });
    expect([totals, ref.depth]).toEqual([[], 3]);
    settle();
    expect([totals, ref.depth]).toEqual([[1, 3, 6], 0]);
  });

  it("runs other actors after 64 messages and the event loop after 512", () => {
    const { system, spec, tick, turns } = setup();
    const order: string[] = [];
    const make = (id: string) => system.spawn({ ...spec, id, execute: () => void order.push(id) });
    const a = make("a");
    const b = make("b");
    for (let i = 0; i < 600; i++) a.send({ type: "add", n: 1 });
    b.send({ type: "add", n: 1 });
    tick();
    expect(order.indexOf("b")).toBe(64);
    expect([order.length, turns.length]).toEqual([512, 1]);
  });

  it("rejects the newest message when full but accepts replies of its own effects", () => {
    const { system, spec, settle, totals } = setup();
    const ref = system.spawn({
      ...spec,
      mailbox: { capacity: 2, overflow: "rejectNewest" },
      execute(effect, self) {
        if (effect.type === "async") for (let i = 0; i < 3; i++) self.send({ type: "add", n: 1 });
        else totals.push(effect.total);
      },
    });
    expect([1, 2, 3].map((n) => ref.send({ type: "fork", n }))).toEqual([true, true, false]);
    settle();
    expect(totals).toEqual([1, 2, 3, 4, 5, 6]);
  });

  it("coalesces by key: the newest message takes the place of the queued one", () => {
    const { system, spec, settle } = setup();
    const seen: Message[] = [];
    const keeper: Behaviour<null, Message, Message> = {
      name: "keeper",
      initial: () => null,
      receive: (state, message) => ({ state, effects: [message] }),
    };
    const ref = system.spawn({
      id: spec.id,
      behaviour: keeper,
      execute: (effect) => void seen.push(effect),
      mailbox: {
        capacity: 2,
        overflow: "coalesceByKey",
        keyOf: (m) => (m.type === "fail" ? undefined : m.type),
      },
    });
    ref.send({ type: "add", n: 1 });
    ref.send({ type: "fork", n: 1 });
    expect(ref.send({ type: "add", n: 2 })).toBe(true);
    expect(ref.send({ type: "fail", error: new Error("x") })).toBe(false);
    settle();
    expect(seen).toEqual([
      { type: "add", n: 2 },
      { type: "fork", n: 1 },
    ]);
    ref.send({ type: "add", n: 3 });
    settle();
    expect(seen).toHaveLength(3);
  });

  it("counts messages to a stopped actor as dead letters", async () => {
    const { system, spec, registry, settle } = setup();
    const ref = system.spawn(spec);
    ref.send({ type: "add", n: 1 });
    await ref.stop();
    expect(ref.send({ type: "add", n: 1 })).toBe(false);
    settle();
    const text = await registry.render();
    expect(text).toContain('tri_actor_dead_letters_total{behaviour="adder"} 2');
    expect(text).toContain('tri_actor_mailbox_depth{behaviour="adder"} 0');
    expect(system.size).toBe(0);
  });
});

describe("supervision", () => {
  const boom = { type: "fail", error: new Error("boom") } as const;

  it("restarts from the initial state with exponential backoff and keeps queued messages", async () => {
    const { system, spec, settle, totals, clock, registry, restarted } = setup();
    const ref = system.spawn(spec);
    ref.send({ type: "add", n: 5 });
    ref.send(boom);
    ref.send({ type: "add", n: 1 });
    settle();
    clock.advance(99);
    settle();
    expect(totals).toEqual([5]);
    clock.advance(1);
    settle();
    expect(totals).toEqual([5, 1]);
    ref.send(boom);
    ref.send({ type: "add", n: 2 });
    settle();
    clock.advance(199);
    settle();
    expect(totals).toEqual([5, 1]);
    clock.advance(1);
    settle();
    expect(totals).toEqual([5, 1, 2]);
    expect(restarted).toMatchObject([{ restarts: 1 }, { restarts: 2 }]);
    expect(await registry.render()).toContain('tri_actor_restarts_total{behaviour="adder"} 2');
    const worker = async (): Promise<string> => JSON.stringify({ actors: [{ id: "of a worker" }] });
    expect(JSON.parse(await actorsPage([worker])()).actors).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ behaviour: "adder", mailboxDepth: 0, restarts: 2 }),
        { id: "of a worker" },
      ]),
    );
  });

  it("escalates only when the restarts within the window exceed the limit", () => {
    const { system, spec, settle, clock, escalated } = setup();
    const ref = system.spawn({ ...spec, supervision: { maxRestarts: 2, windowMs: 1000, backoffMs: 10 } });
    const failOnce = (): void => {
      ref.send(boom);
      settle();
      clock.advance(40);
      settle();
    };
    failOnce();
    failOnce();
    clock.advance(1000);
    failOnce();
    failOnce();
    expect(escalated).toHaveLength(0);
    failOnce();
    expect(escalated.map((d) => d.actor)).toEqual(["a"]);
    expect(system.size).toBe(0);
  });

  it("stops an actor and escalates after a failed assertion", () => {
    const { system, spec, settle, escalated } = setup();
    const ref = system.spawn(spec);
    ref.send({ type: "fail", error: new AssertionError("broken") });
    settle();
    expect(escalated.map((d) => d.actor)).toEqual(["a"]);
    expect(ref.send(boom)).toBe(false);
  });

  it("supervises asynchronous effects and drops replies to an earlier incarnation", async () => {
    const { system, spec, settle, clock, totals, restarted } = setup();
    const pending: { n: number; finish: () => void; fail: (e: Error) => void }[] = [];
    const ref = system.spawn({
      ...spec,
      execute(effect, self) {
        if (effect.type === "total") return void totals.push(effect.total);
        return new Promise<void>((resolve, reject) => {
          pending.push({
            n: effect.n,
            finish: () => {
              self.send({ type: "add", n: effect.n });
              resolve();
            },
            fail: reject,
          });
        });
      },
    });
    ref.send({ type: "fork", n: 1 });
    ref.send({ type: "fork", n: 2 });
    settle();
    pending[0]!.fail(new Error("disk"));
    await new Promise((resolve) => setImmediate(resolve));
    expect(restarted).toHaveLength(1);
    clock.advance(100);
    pending[1]!.finish();
    settle();
    expect(totals).toEqual([]);
    await ref.stop();
  });

  it("handles the first message of each incarnation before all others", () => {
    const { system, spec, settle, clock, totals } = setup();
    const ref = system.spawn({ ...spec, started: (): Message => ({ type: "add", n: 100 }) });
    ref.send({ type: "add", n: 1 });
    ref.send(boom);
    ref.send({ type: "add", n: 2 });
    settle();
    clock.advance(100);
    settle();
    expect(totals).toEqual([100, 101, 100, 102]);
  });

  it("restarts only the actor that failed", () => {
    const { system, spec, settle, restarted } = setup();
    system.spawn({ ...spec, id: "web-1" }).send(boom);
    system.spawn({ ...spec, id: "web-2" }).send({ type: "add", n: 1 });
    settle();
    expect(restarted).toMatchObject([{ actor: "web-1" }]);
  });

  it("restarts an actor again if its restart fails, and not after it has stopped", () => {
    const { system, spec, settle, clock } = setup();
    let starts = 0;
    const started = (): Message => {
      if (++starts > 1) throw new Error("again");
      return boom;
    };
    const ref = system.spawn({ ...spec, started });
    settle();
    clock.advance(100);
    clock.advance(200);
    void ref.stop();
    clock.advance(60_000);
    expect([starts, system.size]).toEqual([3, 0]);
  });

  it("escalates a failed assertion in an effect of an earlier incarnation", async () => {
    const { system, spec, settle, escalated } = setup();
    const ref = system.spawn({ ...spec, execute: () => Promise.reject(new AssertionError("late")) });
    ref.send({ type: "fork", n: 1 });
    ref.send(boom);
    settle();
    await Promise.resolve();
    expect(escalated).toMatchObject([{ error: { message: expect.stringContaining("late") } }]);
  });
});
