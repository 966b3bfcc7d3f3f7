import type { Probe } from "@trireme/api";
import { describe, expect, it } from "vitest";
import type { ProbeKind } from "./probe-state.ts";
import { afterCheck, beginProbe, probeFact } from "./probe-state.ts";

/**
 * Simulates a container that is healthy from `readyAt` to `deadAt`. Returns the times of all probes and all result
 * changes.
 */
function run(kind: ProbeKind, probe: Probe, life: { readyAt: number; deadAt?: number }, until: number) {
  let state = beginProbe(kind, probe, 0, 0);
  const checks: number[] = [];
  const changes: [number, string][] = [];
  while (state.nextAt <= until) {
    const now = state.nextAt;
    checks.push(now);
    const ok = now >= life.readyAt && now < (life.deadAt ?? Number.POSITIVE_INFINITY);
    const next = afterCheck(state, probe, ok, now);
    if (next.result !== state.result) changes.push([now, next.result]);
    state = next;
  }
  return { checks, changes };
}

describe("readiness", () => {
  it("runs at once, and frequently until the first success", () => {
    const { checks, changes } = run("readiness", { periodSeconds: 1 }, { readyAt: 180 }, 3000);
    expect(checks[0]).toBe(0);
    expect(changes[0]![0]).toBeLessThanOrEqual(400);
    expect(changes[0]![1]).toBe("success");
    expect(checks.at(-1)! - checks.at(-2)!).toBe(1000);
  });

  it("runs once per period after a success, also while it fails", () => {
    const { checks } = run("readiness", { periodSeconds: 5 }, { readyAt: 0, deadAt: 1 }, 30_000);
    expect(checks).toEqual([0, 5000, 10_000, 15_000, 20_000, 25_000, 30_000]);
  });

  it.each([2000, 10_000, 60_000])("notices a first success after %d ms within a twentieth of that time", (readyAt) => {
    const { changes } = run("readiness", { periodSeconds: 5 }, { readyAt }, readyAt * 1.05);
    expect(changes.at(-1)?.[1]).toBe("success");
  });

  it("slows down to its period if it never succeeds", () => {
    const { checks } = run("readiness", { periodSeconds: 5 }, { readyAt: Infinity }, 160_000);
    expect(checks.filter((at) => at > 110_000)).toHaveLength(10);
  });

  it("waits for the initial delay", () => {
    expect(run("readiness", { initialDelaySeconds: 2 }, { readyAt: 0 }, 2500).checks).toEqual([2000]);
  });

  it("fails after `failureThreshold` periods", () => {
    const { changes } = run("readiness", { periodSeconds: 1, failureThreshold: 2 }, { readyAt: 0, deadAt: 2500 }, 6000);
    expect(changes).toEqual([
      [0, "success"],
      [4000, "failure"],
    ]);
  });
});

describe("startup", () => {
  it("fails only after threshold times period, however many checks run", () => {
    const probe = { periodSeconds: 1, failureThreshold: 3 };
    const { checks, changes } = run("startup", probe, { readyAt: 99_999 }, 5000);
    expect(checks.length).toBeGreaterThan(6);
    expect(changes).toHaveLength(1);
    expect(changes[0]![0]).toBeGreaterThanOrEqual(2000);
    expect(changes[0]![0]).toBeLessThanOrEqual(3500);
  });
});

describe("liveness", () => {
  it("runs once per period and fails after the threshold", () => {
    const { checks, changes } = run(
      "liveness",
      { periodSeconds: 1, failureThreshold: 2 },
      { readyAt: 0, deadAt: 2500 },
      5000,
    );
    expect(checks).toEqual([1000, 2000, 3000, 4000, 5000]);
    expect(changes).toEqual([
      [1000, "success"],
      [4000, "failure"],
    ]);
  });
});

describe("probeFact", () => {
  const ready = { name: "c", readinessProbe: {} };
  it("is ready without probes, unknown before the first result", () => {
    expect(probeFact({ name: "c" }, [])).toEqual({ started: true, ready: true });
    expect(probeFact(ready, [])).toEqual({ started: true, ready: undefined });
  });
  it("ignores readiness until startup succeeded", () => {
    const container = { ...ready, startupProbe: {} };
    const readiness = { ...beginProbe("readiness", {}, 0, 0), result: "success" as const };
    expect(probeFact(container, [readiness]).ready).toBeUndefined();
    const startup = { ...beginProbe("startup", {}, 0, 0), result: "success" as const };
    expect(probeFact(container, [startup, readiness])).toEqual({ started: true, ready: true });
  });
  it("names the failed probe", () => {
    const liveness = { ...beginProbe("liveness", {}, 0, 0), result: "failure" as const };
    expect(probeFact({ name: "c" }, [liveness]).failed).toBe("liveness");
  });
});
