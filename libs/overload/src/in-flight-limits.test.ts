import { describe, expect, it } from "vitest";
import type { Flow, PriorityLevel } from "./flow.ts";
import { InFlightLimits, LEVELS, type Seat } from "./in-flight-limits.ts";

const flowOf = (key: string, level: PriorityLevel = "others"): Flow => ({ key, level, user: key, isAnonymous: false });
const ADMIN = flowOf("admin", "system");
const MANAGER = flowOf("manager", "controllers");
const TENANT = flowOf("tenant");
const nodeNamed = (name: string): Flow => flowOf(name, "nodes");

/** Acquires every available seat and returns the count. */
function exhaust(limits: InFlightLimits, flow: Flow, seat: Seat): number {
  for (let taken = 0; ; taken++) {
    try {
      limits.admit(flow, seat);
    } catch {
      return taken;
    }
  }
}

describe("InFlightLimits", () => {
  it("isolates the priority levels", () => {
    const limits = new InFlightLimits();
    for (let i = 0; i < 100; i++) exhaust(limits, flowOf(`tenant${i}`), "mutating");
    expect(limits.inFlight("mutating")).toBe(LEVELS.others.seats.mutating);
    for (const flow of [ADMIN, MANAGER, nodeNamed("node1")]) expect(() => limits.admit(flow, "mutating")).not.toThrow();
    expect(() => limits.admit(TENANT, "readOnly")).not.toThrow();
  });

  it("limits the share of one user", () => {
    for (const [flood, other] of [
      [TENANT, flowOf("jane")],
      [nodeNamed("node1"), nodeNamed("node2")],
      [MANAGER, flowOf("scheduler", "controllers")],
      [ADMIN, flowOf("second", "system")],
    ] as const) {
      const limits = new InFlightLimits();
      for (const seat of ["readOnly", "mutating", "longRunning", "receiving"] as const) {
        const taken = exhaust(limits, flood, seat);
        expect(taken).toBeGreaterThanOrEqual(50);
        expect(exhaust(limits, other, seat)).toBeGreaterThanOrEqual(Math.min(taken, 50));
      }
    }
  });

  it("has enough seats for 100 nodes, the controllers and operators", () => {
    const limits = new InFlightLimits();
    const open = (flow: Flow, watches: number): void => {
      for (let i = 0; i < watches; i++) limits.admit(flow, "longRunning");
    };
    for (let i = 0; i < 100; i++) open(nodeNamed(`node${i}`), 30);
    open(MANAGER, 500);
    for (let i = 0; i < 8; i++) open(flowOf(`operator${i}`), 900);
    expect(limits.inFlight("longRunning")).toBe(10_700);
  });

  it("rejects with 429 and Retry-After, counts rejections, and releases seats once", () => {
    const rejected: string[] = [];
    const limits = new InFlightLimits((level, seat) => rejected.push(`${level} ${seat}`));
    const release = limits.admit(TENANT, "mutating");
    exhaust(limits, TENANT, "mutating");
    expect(() => limits.admit(TENANT, "mutating")).toThrow(
      expect.objectContaining({ code: "TooManyRequests", details: { retryAfterSeconds: 1 } }),
    );
    expect(new Set(rejected)).toEqual(new Set(["others mutating"]));
    release();
    release();
    expect(exhaust(limits, TENANT, "mutating")).toBe(1);
  });

  it("admits a single request that exceeds the user's share", () => {
    const limits = new InFlightLimits();
    const release = limits.admit(TENANT, "bufferedBytes", 1e9);
    expect(() => limits.admit(TENANT, "bufferedBytes", 1)).toThrow("bytes of requests in flight");
    expect(() => limits.admit(flowOf("jane"), "bufferedBytes", 1)).not.toThrow();
    release();
    expect(() => limits.admit(TENANT, "bufferedBytes", 1)).not.toThrow();
  });
});
