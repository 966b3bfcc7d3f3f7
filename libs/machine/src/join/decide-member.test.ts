import { describe, expect, it } from "vitest";
import { type JoiningMember, type Member, decideMember } from "./decide-member.ts";

const one: Member = { id: 1n, name: "server1", peerUrl: "https://10.0.0.1:2380", isLearner: false };
const two: Member = { id: 2n, name: "server2", peerUrl: "https://10.0.0.2:2380", isLearner: false };
const self: JoiningMember = { name: "server2", peerUrl: "https://10.0.0.2:2380", hasLog: false };
const added: Member = { id: 2n, name: "", peerUrl: self.peerUrl, isLearner: true };

describe("decideMember", () => {
  it("adds, starts and promotes a new server", () => {
    expect(decideMember([one], self, false)).toEqual({ step: "add" });
    expect(decideMember([one, added], self, false)).toEqual({ step: "start" });
    const started = { ...added, name: "server2" };
    expect(decideMember([one, started], { ...self, hasLog: true }, true)).toEqual({ step: "promote", id: 2n });
    expect(decideMember([one, two], { ...self, hasLog: true }, true)).toEqual({ step: "done" });
  });

  it("continues after an interruption", () => {
    const started = { ...added, name: "server2" };
    expect(decideMember([one, started], { ...self, hasLog: true }, false)).toEqual({ step: "start" });
    expect(decideMember([one, two], { ...self, hasLog: true }, false)).toEqual({ step: "start" });
  });

  it("first removes the failed server that it replaces, even at the same address", () => {
    const four = { name: "server4", peerUrl: "https://10.0.0.4:2380", hasLog: false, replace: "server2" };
    expect(decideMember([one, two], four, false)).toMatchObject({ step: "remove", id: 2n });
    expect(decideMember([one], four, false)).toEqual({ step: "add" });
    expect(decideMember([one, two], { ...self, replace: "server2" }, false)).toMatchObject({ step: "remove", id: 2n });
    // After a restart, the replacement must not mistake itself for the failed member.
    const restarted = { ...self, replace: "server2", hasLog: true };
    expect(decideMember([one, two], restarted, true)).toEqual({ step: "done" });
  });

  it("rejects a member that has lost its disk or was removed, with a remedy", () => {
    expect(() => decideMember([one, two], self, false)).toThrow("--replace server2");
    expect(() => decideMember([one], { ...self, hasLog: true }, false)).toThrow("empty the data directory");
  });
});
