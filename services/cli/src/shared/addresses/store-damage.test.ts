import type { StoreDamage } from "@trireme/base";
import { expect, it } from "vitest";
import { type OtherServer, describeDamage } from "./store-damage.ts";

function fixOf(state: StoreDamage["state"], states: readonly OtherServer["state"][]) {
  const others = states.map((one, at) => ({ name: `s${at + 2}`, state: one }));
  return describeDamage({ cause: "damaged", state }, { dir: "/d", options: "--cluster c", isLocal: true, others }).fix;
}

it.each<[StoreDamage["state"], OtherServer["state"][], string]>([
  ["NoLeader", [], "tri cluster restore BACKUP --recovery-key-file KEY --force --cluster c"],
  ["NoLeader", ["damaged", "damaged"], "tri cluster restore BACKUP --recovery-key-file KEY --force --cluster c"],
  ["NoLeader", ["unknown"], "tri server recover --cluster c"],
  ["NoLeader", ["running", "damaged"], "tri server recover --cluster c"],
  ["NoLeader", ["stopped", "damaged"], "tri local start s2 --cluster c"],
  ["NoLeader", ["running", "stopped"], "tri local start s3 --cluster c"],
  ["LimitReached", ["running", "running"], "rm /d/member/replacements"],
])("names the command that loses least in %s, with the others %j", (state, others, command) => {
  expect(fixOf(state, others)?.command).toBe(command);
});

it("names no command that loses data while the others may only be unreachable", () => {
  expect(fixOf("NoLeader", ["unknown", "unknown"])).toEqual({ remedy: expect.stringMatching(/^start or reconnect/) });
});

it("needs no fix while the member replaces itself", () => {
  expect([fixOf("Replacing", ["running", "running"]), fixOf("CatchingUp", ["unknown"])]).toEqual([
    undefined,
    undefined,
  ]);
});
