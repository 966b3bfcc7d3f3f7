import { describe, expect, it } from "vitest";
import type { User } from "./user.ts";
import { InFlightLimits, LEVELS, type PriorityLevel, type Seat, levelOf } from "./in-flight-limits.ts";

const userOf = (name: string, ...groups: string[]): User => ({ name, groups: [...groups, "system:authenticated"] });
const ADMIN = userOf("admin", "system:masters");
const MANAGER = userOf("system:kube-controller-manager");
const TENANT = userOf("system:serviceaccount:team:robot", "system:serviceaccounts", "system:serviceaccounts:team");
const nodeNamed = (name: string): User => userOf(`system:node:${name}`, "system:nodes");

/** Acquires every available seat and returns the count. */
function exhaust(limits: InFlightLimits, user: User, seat: Seat): number {
  for (let taken = 0; ; taken++) {
    try {
      limits.admit(user, seat);
    } catch {
      return taken;
    }
  }
}

describe("InFlightLimits", () => {
  it("isolates the priority levels", () => {
    const limits = new InFlightLimits();
    for (let i = 0; i < 100; i++) exhaust(limits, userOf(`tenant${i}`), "mutating");
    expect(limits.inFlight("mutating")).toBe(LEVELS.others.seats.mutating);
    for (const user of [ADMIN, MANAGER, nodeNamed("node1")]) expect(() => limits.admit(user, "mutating")).not.toThrow();
    expect(() => limits.admit(TENANT, "readOnly")).not.toThrow();
  });

  it("limits the share of one user", () => {
    for (const [flood, other] of [
      [TENANT, userOf("jane")],
      [nodeNamed("node1"), nodeNamed("node2")],
      [MANAGER, userOf("system:kube-scheduler")],
      [ADMIN, userOf("second", "system:masters")],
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
    const open = (user: User, watches: number): void => {
      for (let i = 0; i < watches; i++) limits.admit(user, "longRunning");
    };
    for (let i = 0; i < 100; i++) open(nodeNamed(`node${i}`), 30);
    open(MANAGER, 500);
    for (let i = 0; i < 8; i++) open(userOf(`operator${i}`), 900);
    expect(limits.inFlight("longRunning")).toBe(10_700);
  });

  it("treats the ServiceAccounts of a namespace as one user", () => {
    const limits = new InFlightLimits();
    const account = (i: number): User => userOf(`system:serviceaccount:team:robot${i}`);
    let taken = 0;
    for (let i = 0; i < 10; i++) taken += exhaust(limits, account(i), "mutating");
    expect(taken).toBe(LEVELS.others.seats.mutating * LEVELS.others.share);
    expect(() => limits.admit(userOf("system:serviceaccount:other:robot"), "mutating")).not.toThrow();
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
    expect(() => limits.admit(userOf("jane"), "bufferedBytes", 1)).not.toThrow();
    release();
    expect(() => limits.admit(TENANT, "bufferedBytes", 1)).not.toThrow();
  });
});

it("assigns levels by authenticated name and groups", () => {
  const levels: readonly (readonly [User, PriorityLevel])[] = [
    [ADMIN, "system"],
    [userOf("system:apiserver:s1", "system:apiservers"), "system"],
    [MANAGER, "controllers"],
    [userOf("system:serviceaccount:kube-system:coredns"), "controllers"],
    [nodeNamed("node1"), "nodes"],
    [userOf("system:dns:node1", "system:dns"), "nodes"],
    [TENANT, "others"],
    [userOf("system:serviceaccount:kube-system-2:x"), "others"],
    [userOf("jane", "developers"), "others"],
  ];
  expect(levels.map(([user]) => levelOf(user))).toEqual(levels.map(([, level]) => level));
});
