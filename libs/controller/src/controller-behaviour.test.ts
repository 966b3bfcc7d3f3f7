import { describe, expect, it } from "vitest";
import { type Effect, type Message, controllerBehaviour } from "./controller-behaviour.ts";

/** Returns a function that delivers messages at `now`, then the dispatch that they request, and returns its effects. */
function controller(workers: number): (now: number, ...messages: object[]) => Effect[] {
  const behaviour = controllerBehaviour(workers);
  const state = behaviour.initial();
  return (now, ...messages) => {
    const requested = messages.flatMap((message) => behaviour.receive(state, { ...message, now } as Message).effects);
    expect(requested).toEqual([{ type: "dispatch" }]);
    return [...behaviour.receive(state, { type: "dispatch", now }).effects];
  };
}

const changed = (key: string) => ({ type: "changed", key });
const done = (key: string, requeueAfterMs?: number) => ({ type: "done", key, requeueAfterMs });
const failed = (key: string) => ({ type: "failed", key });
const TIMER = { type: "timer" };

const reconcile = (key: string, queuedAt: number) => ({ type: "reconcile", key, queuedAt });
const timer = (at: number) => ({ type: "timer", at });
const report = (depth: number, adds: number) => ({ type: "report", depth, adds });

describe("a controller's behaviour", () => {
  it("reconciles no more keys at once than it has workers", () => {
    const at = controller(2);
    expect(at(1, changed("a"), changed("b"), changed("c"), changed("a"))).toEqual([
      reconcile("a", 1),
      reconcile("b", 1),
      report(1, 3),
    ]);
    expect(at(5, done("b"))).toEqual([reconcile("c", 1), report(0, 0)]);
  });

  it("reconciles a key once more for all changes since its reconciliation began", () => {
    const at = controller(2);
    at(0, changed("a"));
    expect(at(1, changed("a"))).toEqual([report(0, 1)]);
    expect(at(2, done("a"), changed("a"))).toEqual([reconcile("a", 1), report(0, 0)]);
    expect(at(3, done("a"))).toEqual([report(0, 0)]);
  });

  it("backs off for each key, with one timer for the earliest", () => {
    const at = controller(2);
    at(0, changed("a"), changed("b"));
    expect(at(0, failed("a"))).toEqual([timer(10), report(0, 0)]);
    expect(at(10, TIMER)).toEqual([reconcile("a", 10), report(0, 0)]);
    expect(at(10, failed("a"))).toEqual([timer(30), report(0, 0)]);
    expect(at(10, failed("b"))).toEqual([timer(20), report(0, 0)]);
    expect(at(20, TIMER)).toEqual([reconcile("b", 20), timer(30), report(0, 0)]);
    expect(at(21, done("b", 500))).toEqual([report(0, 0)]);
  });

  it("sets a timer again that fired early", () => {
    const at = controller(1);
    at(0, changed("a"));
    at(0, done("a", 500));
    expect(at(499, TIMER)).toEqual([timer(500), report(0, 0)]);
  });

  it("sets no timer while all workers are busy", () => {
    const at = controller(1);
    at(0, changed("a"), changed("b"));
    expect(at(0, failed("a"))).toEqual([reconcile("b", 0), report(0, 0)]);
    expect(at(50, done("b"))).toEqual([reconcile("a", 10), report(0, 0)]);
  });
});
