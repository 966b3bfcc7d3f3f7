import { describe, expect, it } from "vitest";
import { FairSet } from "./fair-set.ts";

describe("FairSet", () => {
  it("evicts the least recently used member of the largest group", () => {
    const set = new FairSet<string>({ members: 4 });
    for (const member of ["a1", "a2", "a3", "b1"]) expect(set.add(member, member[0]!)).toBeUndefined();
    set.touch("a1");
    expect(set.add("b2", "b")).toBe("a2");
    expect(set.add("c1", "c")).toBe("a3");
    expect([set.size, set.has("a1"), set.has("b1"), set.has("a2")]).toEqual([4, true, true, false]);
  });

  it("never displaces members of smaller groups", () => {
    const set = new FairSet<string>({ members: 100 });
    set.add("quiet", "quiet");
    for (let i = 0; i < 10_000; i++) expect(set.add(`flood${i}`, "flood")).not.toBe("quiet");
    expect([set.size, set.has("quiet")]).toEqual([100, true]);
  });

  it("limits each group, and moves a member that changes its group", () => {
    const set = new FairSet<string>({ members: 10, perGroup: 2 });
    set.add("a1", "a");
    set.add("a2", "a");
    expect(set.add("a3", "a")).toBe("a1");
    expect(set.add("a2", "b")).toBeUndefined();
    expect(set.size).toBe(2);
    set.delete("a2");
    set.delete("unknown");
    set.touch("unknown");
    expect([set.size, set.has("a2")]).toEqual([1, false]);
  });
});
