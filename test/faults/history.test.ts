import { describe, expect, it } from "vitest";
import { History, type Op, type Outcome, checkHistory } from "./history.ts";
import { Watcher } from "./watchers.ts";

const history = new History();
history.add([
  { revision: 2, key: "a", value: "1" },
  { revision: 3, key: "a", value: "2" },
  { revision: 5, key: "a", value: undefined },
]);
const ok = (revision: number, changed: boolean, found?: string): Outcome => ({
  kind: "ok",
  returned: revision * 10 + 5,
  revision,
  changed,
  found,
});
const GOOD: readonly Op[] = [
  { kind: "put", key: "a", value: "1", called: 20, outcome: ok(2, true) },
  { kind: "compareAndSet", key: "a", expected: "1", value: "2", called: 30, outcome: ok(3, true) },
  { kind: "read", key: "a", called: 40, outcome: ok(4, false, "2") },
  { kind: "put", key: "a", value: "3", called: 41, outcome: { kind: "unknown" } },
  { kind: "delete", key: "a", called: 50, outcome: ok(5, true) },
  { kind: "read", key: "a", called: 60, outcome: ok(6, false) },
];
const violations = (...ops: Op[]): string => checkHistory([...GOOD, ...ops], history).violations.join("\n");

describe("checkHistory", () => {
  it("accepts a valid history and counts its operations", () => {
    expect(checkHistory(GOOD, history)).toEqual({
      violations: [],
      lost: 0,
      acknowledged: 3,
      rejected: 0,
      unknown: 1,
      operations: 6,
      undecided: 0,
    });
  });

  it("reports an acknowledged write that is missing", () => {
    const lost: Op = { kind: "put", key: "b", value: "9", called: 70, outcome: ok(7, true) };
    expect(violations(lost)).toContain("S7: b=9");
  });

  it("reports a rejected write that happened", () => {
    const rejected: Op = { kind: "put", key: "a", value: "2", called: 1, outcome: { kind: "rejected" } };
    expect(violations(rejected)).toContain("S8: a=2 happened although it was rejected");
  });

  it("reports a read that does not match its revision, also without using revisions", () => {
    const text = violations({ kind: "read", key: "a", called: 70, outcome: ok(7, false, "1") });
    expect(text).toContain("S8: a is 1 at revision 7");
    expect(text).toContain("the history of a is not linearizable");
  });

  it("reports a stale read unless it is serializable", () => {
    const stale = { key: "a", called: 70, outcome: { ...ok(3, false, "2"), returned: 75 } } as const;
    expect(violations({ kind: "read", ...stale })).toContain("returned revision 3 after revision 6 was acknowledged");
    expect(violations({ kind: "serializableRead", ...stale })).toBe("");
  });
});

describe("Watcher", () => {
  const { changes } = history;
  const check = (...received: Watcher["received"]): string => {
    const watcher = new Watcher({ name: "w", prefix: "a", from: 2, members: () => [] });
    watcher.received.push(...received);
    return watcher.check(changes).join("\n");
  };
  const event = (...which: number[]): Watcher["received"][number] => ({
    changes: which.map((i) => changes[i]!),
    at: 0,
  });

  it("accepts all changes in order, with progress", () => {
    expect(check(event(0), { progress: 2 }, event(1, 2), { progress: 9 })).toBe("");
  });

  it("reports missing, repeated and reordered changes, and wrong progress", () => {
    expect(check(event(0), event(2))).toContain("W1-W4");
    expect(check(event(0), event(0))).toContain("W1-W4");
    expect(check(event(1, 0))).toContain("W1-W4");
    expect(check(event(0), { progress: 3 })).toContain("W6");
  });

  it("ignores changes after the known history", () => {
    const watcher = new Watcher({ name: "w", prefix: "a", from: 2, members: () => [] });
    watcher.received.push(event(0, 1), event(2));
    expect(watcher.check(changes.slice(0, 1), 2)).toEqual([]);
    expect(watcher.check(changes.slice(0, 1), 3)).not.toEqual([]);
  });

  it("accepts missing changes up to the compact revision only", () => {
    expect(check({ compactRevision: 4 }, event(2))).toBe("");
    expect(check({ compactRevision: 3 }, event(2))).toContain("W1-W4");
  });
});
