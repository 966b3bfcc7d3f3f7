import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { afterAll, expect, it } from "vitest";
import { INSPECT, RECEIVE } from "./import-scripts.ts";

const cwd = mkdtempSync(`${tmpdir()}/import-`);
afterAll(() => rmSync(cwd, { recursive: true }));
const run = (script: string, input = ""): string => execFileSync("sh", ["-ec", script], { cwd, input }).toString();

it("counts a hidden file as data", () => {
  expect(run(INSPECT)).toBe("empty\n");
  writeFileSync(`${cwd}/.rows`, "");
  expect(run(INSPECT)).toBe("data\n");
});

it("rejects an archive without its last entry", () => {
  expect(() => run(RECEIVE, "\0".repeat(10_240))).toThrow("Command failed");
});
