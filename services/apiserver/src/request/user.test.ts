import { InFlightLimits, LEVELS, type PriorityLevel } from "@trireme/overload";
import { expect, it } from "vitest";
import { ANONYMOUS, type User, flowOf } from "./user.ts";

const userOf = (name: string, ...groups: string[]): User => ({ name, groups: [...groups, "system:authenticated"] });
const ADMIN = userOf("admin", "system:masters");
const MANAGER = userOf("system:kube-controller-manager");
const TENANT = userOf("system:serviceaccount:team:robot", "system:serviceaccounts", "system:serviceaccounts:team");
const nodeNamed = (name: string): User => userOf(`system:node:${name}`, "system:nodes");

/** Acquires every available seat and returns the count. */
function exhaust(limits: InFlightLimits, user: User): number {
  for (let taken = 0; ; taken++) {
    try {
      limits.admit(flowOf(user), "mutating");
    } catch {
      return taken;
    }
  }
}

it("treats the ServiceAccounts of a namespace as one user", () => {
  const limits = new InFlightLimits();
  const account = (i: number): User => userOf(`system:serviceaccount:team:robot${i}`);
  let taken = 0;
  for (let i = 0; i < 10; i++) taken += exhaust(limits, account(i));
  expect(taken).toBe(LEVELS.others.seats.mutating * LEVELS.others.share);
  expect(() => limits.admit(flowOf(userOf("system:serviceaccount:other:robot")), "mutating")).not.toThrow();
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
  expect(levels.map(([user]) => flowOf(user).level)).toEqual(levels.map(([, level]) => level));
});

it("marks only the flow of requests without credentials as anonymous", () => {
  expect([ANONYMOUS, TENANT].map((user) => flowOf(user).isAnonymous)).toEqual([true, false]);
});
