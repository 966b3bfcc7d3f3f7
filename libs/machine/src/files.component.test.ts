// Goal: a compromised store cannot block, crash or impersonate the commands of root through its record of a damage.
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { STORE_DAMAGE_FILE } from "@trireme/base";
import { runProgram } from "@trireme/system";
import { afterAll, afterEach, expect, it } from "vitest";
import { storeDamage } from "./files.ts";

const dir = mkdtempSync(`${tmpdir()}/trireme-damage-`);
const file = `${dir}/store/${STORE_DAMAGE_FILE}`;
mkdirSync(`${dir}/store`);
writeFileSync(`${dir}/private`, JSON.stringify({ cause: "private", state: "NoLeader" }));
afterEach(() => rmSync(file));
afterAll(() => rmSync(dir, { recursive: true }));

it.each<[string, () => unknown]>([
  ["a link", () => symlinkSync(`${dir}/private`, file)],
  ["a pipe", () => runProgram(["mkfifo", file])],
  ["no JSON", () => writeFileSync(file, "{")],
  ["of an unknown state", () => writeFileSync(file, JSON.stringify({ cause: "", state: "Other" }))],
])("takes a record that is %s for a final damage", async (_, create) => {
  await create();
  expect(storeDamage(dir)).toEqual({ cause: "damaged.json is unreadable", isFinal: true, state: "Replacing" });
});

it("returns texts that cannot control a terminal or begin a line", () => {
  writeFileSync(file, JSON.stringify({ cause: "a\nfix: b\u001B[8m", state: "Refused", refusal: "c\rd" }));
  expect(storeDamage(dir)).toMatchObject({ cause: "a fix: b [8m", refusal: "c d" });
});
