import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { SUITES } from "./suites.ts";
import { FULL, HELP, SHORT, selectSuites } from "./tiers.ts";

const filesOf = (tier: typeof FULL): string[] =>
  Object.values(tier).flatMap((args) => args.filter((arg) => !arg.startsWith("-")));

it("runs every suite but soak and conformance in the full tier, with all its files", () => {
  const all = SUITES.map(({ name }) => name).filter((name) => name !== "soak" && name !== "conformance");
  expect(selectSuites("full", []).map(({ name }) => name)).toEqual(all);
  expect(filesOf(FULL)).toEqual([]);
});

// vitest ignores a filter that matches no file.
it("names only files that exist in the short tier", () => {
  expect(filesOf(SHORT).filter((file) => !existsSync(join(import.meta.dirname, "../..", file)))).toEqual([]);
});

it("has its current help in the file that the tri script prints", () => expect(HELP).toMatchFileSnapshot("help.txt"));

it("passes arguments to a single suite, and rejects them for a tier", () => {
  expect(selectSuites("e2e", ["12"])).toMatchObject([{ name: "e2e", args: ["12"] }]);
  expect(() => selectSuites("full", ["12"])).toThrow("takes no arguments");
});
