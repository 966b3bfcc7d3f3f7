import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { isAlive, parseStat, processIdOf, readPidFile, writePidFile } from "./process-id.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-process-id-"));
afterAll(() => rmSync(dir, { recursive: true }));

describe("process ids", () => {
  it("distinguishes a process from a later one with the same pid", () => {
    const self = processIdOf(process.pid);
    expect(self && isAlive(self)).toBe(true);
    expect(isAlive({ pid: process.pid, startTime: "1" })).toBe(false);
    expect(processIdOf(2 ** 22 + 1)).toBeUndefined();
  });

  it("reads pid files and ignores other content", () => {
    const path = join(dir, "some.pid");
    writePidFile(path, { pid: 5, startTime: "77" });
    expect(readPidFile(path)).toEqual({ pid: 5, startTime: "77" });
    writeFileSync(path, "123\n");
    expect(readPidFile(path)).toBeUndefined();
  });
});

it("a process has exited only when its last thread has", () => {
  const stat = (state: string, threads: number): string =>
    `71 (a) b) ${state} 1 71 71 0 -1 4194304 80 0 0 0 0 0 0 0 20 0 ${threads} 0 5521 0 0\n`;
  expect(parseStat(stat("S", 1))).toEqual({ pid: 71, startTime: "5521" });
  expect(parseStat(stat("Z", 2))).toEqual({ pid: 71, startTime: "5521" });
  expect(parseStat(stat("Z", 1))).toBeUndefined();
});
