import { describe, expect, it } from "vitest";
import { type MembershipView, checkAdd, checkPromote, checkRemove, checkReplace, checkUpdate } from "./checks.ts";

/*
 * Each letter is a member; the first one is the leader. v: running voter, d: voter that is down, f: voter that was just
 * connected (flapping), u: voter that was never started, l: running learner, b: learner that lags behind.
 */
function view(members: string): MembershipView {
  const all = members.split("").map((kind, at) => ({ id: BigInt(at + 1), kind }));
  const kindOf = (id: bigint): string => all[Number(id) - 1]!.kind;
  const isLearner = (kind: string): boolean => kind === "l" || kind === "b";
  return {
    self: 1n,
    conf: {
      voters: all.filter(({ kind }) => !isLearner(kind)).map(({ id }) => id),
      learners: all.filter(({ kind }) => isLearner(kind)).map(({ id }) => id),
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    },
    members: all.map(({ id, kind }) => ({
      id,
      name: kind === "u" ? "" : `m${id}`,
      peerUrls: [`https://m${id}:2380`],
      clientUrls: [],
    })),
    isHealthy: (id) => kindOf(id) === "v",
    isConnected: (id) => !"du".includes(kindOf(id)),
    matchOf: (id) => (kindOf(id) === "b" ? 89 : 90),
    lastIndex: 100,
  };
}

const NEW = ["https://new:2380"];
const result = (run: () => void): string => {
  try {
    run();
    return "ok";
  } catch (error) {
    return (error as Error).message.replace("etcdserver: ", "");
  }
};
const UNHEALTHY = "unhealthy cluster";
const UNSTARTED = "re-configuration failed due to not enough started members";

describe("adding a voter", () => {
  it.each([
    ["v", "ok"],
    ["vv", "ok"],
    ["vvv", "ok"],
    ["vvd", UNHEALTHY],
    ["vvf", UNHEALTHY],
    // All added members must start before the next one is added, except when a single survivor gets its second member.
    ["vvu", UNSTARTED],
    ["vu", UNSTARTED],
    ["vuu", UNSTARTED],
    ["vvuu", UNSTARTED],
    ["vvvl", "ok"],
  ])("to %s: %s", (members, expected) => {
    expect(result(() => checkAdd(view(members), NEW, false))).toBe(expected);
  });
});

describe("adding a learner", () => {
  it.each([
    ["v", "ok"],
    ["vvv", "ok"],
    ["vvd", UNHEALTHY],
    ["vvvl", "too many learner members in cluster"],
  ])("to %s: %s", (members, expected) => {
    expect(result(() => checkAdd(view(members), NEW, true))).toBe(expected);
  });
});

describe("removing the last member", () => {
  it.each([
    ["v", UNSTARTED],
    ["vv", "ok"],
    ["vd", "ok"],
    ["vvv", "ok"],
    // The failed member can be removed, but not one of the two that form the quorum.
    ["vvd", "ok"],
    ["vdv", UNHEALTHY],
    ["vfv", UNHEALTHY],
    ["vuv", UNSTARTED],
    ["vvdvv", "ok"],
    ["vddvv", UNHEALTHY],
    ["vvl", "ok"],
    ["vdl", "ok"],
  ])("of %s: %s", (members, expected) => {
    expect(result(() => checkRemove(view(members), BigInt(members.length)))).toBe(expected);
  });

  it("fails if it does not exist", () => {
    expect(result(() => checkRemove(view("vvv"), 9n))).toBe("member not found");
  });
});

describe("promoting the last member", () => {
  it.each([
    ["vl", "ok"],
    ["vvvl", "ok"],
    ["vb", "can only promote a learner member which is in sync with leader"],
    ["vv", "can only promote a learner member"],
    ["vuul", UNSTARTED],
  ])("of %s: %s", (members, expected) => {
    expect(result(() => checkPromote(view(members), BigInt(members.length)))).toBe(expected);
  });
});

describe("peer URLs", () => {
  it("must be https://HOST:PORT and unique", () => {
    const add = (...urls: string[]): string => result(() => checkAdd(view("vvv"), urls, false));
    for (const good of ["https://10.0.0.1:2380", "https://a-b.example:1", "https://[::1]:2380"]) {
      expect(add(good), good).toBe("ok");
    }
    for (const bad of [
      "",
      "http://a:2380",
      "a:2380",
      "https://a",
      "https://a:2380/x",
      "https://u@a:2380",
      "https://a b:1",
    ]) {
      expect(add(bad), bad).toBe("given member URLs are invalid");
    }
    expect(add()).toBe("given member URLs are invalid");
    expect(add("https://m2:2380")).toBe("Peer URLs already exists");
    expect(result(() => checkUpdate(view("vvv"), 2n, ["https://m2:2380"]))).toBe("ok");
    expect(result(() => checkUpdate(view("vvv"), 2n, ["https://m3:2380"]))).toBe("Peer URLs already exists");
    expect(result(() => checkUpdate(view("vvv"), 9n, NEW))).toBe("member not found");
  });
});

describe("the replacement of a damaged member", () => {
  const replace = (members: string, name = "m3") => checkReplace(view(members), name, "https://m3:2380");

  it("needs no other member to be connected, since its commit proves a majority", () => {
    expect(replace("vvdvd")).toEqual([3n]);
  });

  it.each([
    ["a removed server", "vv", "m3", "member not found"],
    ["another name", "vvd", "m4", "already exists"],
    ["a member that is running", "vvv", "m3", "already exists"],
    ["a second member at a time", "vvdvb", "m3", "too many learner"],
  ])("is refused for %s", (_, members, name, error) => {
    expect(() => replace(members, name)).toThrow(error);
  });
});
