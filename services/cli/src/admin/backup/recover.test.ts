/** Goal: a recovery is offered only without a majority, and names a survivor with newer data. Method: tables of states. */
import { describe, expect, it } from "vitest";
import { type MemberFact, checkQuorum } from "../../shared/doctor/quorum.ts";
import { describeRecovery } from "./recover.ts";

const FILES = { revision: 70, term: 2, index: 90, members: [], writtenAt: "2026-01-02T03:04:05.000Z" };
const LEADERLESS = { hasLeader: false, revision: 70 };
const LED = { hasLeader: true, revision: 70 };

const members = (...states: MemberFact["status"][]): MemberFact[] =>
  states.map((status, at) => ({ name: `s${at + 1}`, address: `10.0.0.${at + 1}`, status }));

describe("the diagnosis of a lost majority", () => {
  it.each([
    ["one of three", members(LEADERLESS, undefined, undefined), true],
    ["one of two", members(LEADERLESS, undefined), true],
    ["an election", members(LEADERLESS, LEADERLESS, undefined), false],
    ["closed client ports", members(LED, undefined, undefined), false],
    ["no response at all", members(undefined, undefined, undefined), false],
  ])("%s", (_, found, isLost) => {
    expect(checkQuorum(found, "recover").map(({ command }) => command)).toEqual(isLost ? ["recover"] : []);
  });
});

describe("the description of a recovery", () => {
  it("has the age of the data, and names a server with newer data", () => {
    const text = describeRecovery(
      "s1",
      FILES,
      members(LEADERLESS, { ...LEADERLESS, revision: 71 }, undefined, undefined),
    );
    expect(text).toContain("revision 70, last written at 2026-01-02T03:04:05.000Z");
    expect(text).toContain("s2 (10.0.0.2) responds with revision 71, which is NEWER");
    expect(text).toContain("s3 (10.0.0.3) does not respond");
  });

  it("is refused on a stopped server while the others have a leader, and on the only server", () => {
    expect(() => describeRecovery("s1", FILES, members(undefined, LED, LED))).toThrow("s2 has a leader");
    expect(() => describeRecovery("s1", FILES, members(undefined))).toThrow("only server");
  });
});
