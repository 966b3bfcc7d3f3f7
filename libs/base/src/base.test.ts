import { describe, expect, it, vi } from "vitest";
import {
  ManualClock,
  TriremeError,
  assert,
  createPrng,
  errorFrom,
  hasCode,
  ignoring,
  ignoringSync,
  systemClock,
} from "./index.ts";

describe("assert", () => {
  it("throws an error with the given message", () => {
    expect(() => assert(1 + 1 === 3, "capacity must be positive")).toThrow("capacity must be positive");
  });
});

it("ignoring and ignoringSync drop only the listed codes, also those of system calls", async () => {
  const missing = Object.assign(new Error("no such file"), { code: "ENOENT" });
  const fail = (): never => {
    throw missing;
  };
  expect(ignoringSync("ENOENT", () => 1)).toBe(1);
  expect(ignoringSync(["EBUSY", "ENOENT"], fail)).toBeUndefined();
  expect(() => ignoringSync("NotFound", fail)).toThrow(missing);
  await expect(ignoring("ENOENT", Promise.reject(missing))).resolves.toBeUndefined();
  await expect(ignoring(["EBUSY", "NotFound"], Promise.reject(missing))).rejects.toBe(missing);
});

describe("errorFrom", () => {
  it("returns a TriremeError unchanged, also one of another copy of the class", () => {
    const original = new TriremeError("NotFound", 'pods "a" not found');
    expect(errorFrom(original)).toBe(original);
    const copy = Object.assign(new Error("gone"), { name: "TriremeError", code: "Gone", details: {} });
    expect(errorFrom(copy).code).toBe("Gone");
    expect(hasCode(copy, "Gone")).toBe(true);
  });

  it("wraps anything else and keeps the cause", () => {
    const cause = new Error("boom");
    const wrapped = errorFrom(cause);
    expect([wrapped.code, wrapped.message, wrapped.cause]).toEqual(["InternalError", "boom", cause]);
  });
});

describe("systemClock", () => {
  it("waits longer than one timer of Node can", () => {
    vi.useFakeTimers();
    try {
      const called: string[] = [];
      const days = 24 * 60 * 60_000;
      systemClock.after(60 * days, () => called.push("60 days"));
      systemClock.after(59 * days, () => called.push("cancelled"))();
      vi.advanceTimersByTime(60 * days - 1);
      expect(called).toEqual([]);
      vi.advanceTimersByTime(1);
      expect(called).toEqual(["60 days"]);
    } finally {
      vi.useRealTimers();
    }
  });
});

describe("ManualClock", () => {
  it("runs callbacks in order of time, including those scheduled by other callbacks", () => {
    const clock = new ManualClock();
    const seen: string[] = [];
    clock.after(20, () => seen.push("b"));
    clock.after(10, () => {
      seen.push("a");
      clock.after(5, () => seen.push("a2"));
    });
    const cancel = clock.after(12, () => seen.push("never"));
    cancel();
    clock.advance(20);
    expect(seen).toEqual(["a", "a2", "b"]);
  });
});

describe("createPrng", () => {
  it("yields the same sequence for the same seed", () => {
    const a = createPrng(7);
    const b = createPrng(7);
    expect([a.next(), a.int(1, 6)]).toEqual([b.next(), b.int(1, 6)]);
  });
});
