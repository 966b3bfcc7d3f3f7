import { mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { LogFiles } from "./log-files.ts";

function open(fileBytes: number) {
  const dir = mkdtempSync(join(tmpdir(), "audit-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const parts = { onDropped: () => {}, clock: new ManualClock(), log: silentLogger };
  return { dir, path: join(dir, "log"), files: new LogFiles({ dir, name: "log", files: 3, fileBytes, ...parts }) };
}

it("keeps a bounded number of files, and reads the newest first", async () => {
  const { dir, files } = open(4);
  for (let i = 0; i < 9; i++) {
    files.append(String(i));
    await files.flush();
  }
  expect(readdirSync(dir).toSorted()).toEqual(["log", "log.1", "log.2"]);
  const read: string[] = [];
  for await (const lines of files.read()) for await (const line of lines) read.push(line);
  expect(read).toEqual(["8", "6", "7", "4", "5"]);
});

it("queues a bounded number of lines while the disk is full, and writes them when there is room", async () => {
  const { path, files } = open(2 ** 30);
  symlinkSync("/dev/full", path);
  const line = "x".repeat(2 ** 20 - 1);
  for (let i = 0; i < 6; i++) files.append(line);
  await files.flush();
  expect(files.problems()).toEqual([expect.stringContaining("ENOSPC"), expect.stringContaining("dropped 2")]);
  rmSync(path);
  await files.flush();
  expect(readFileSync(path).length).toBe(4 * 2 ** 20);
  expect(files.problems()).toEqual([expect.stringContaining("dropped 2")]);
});

it("starts a new line after an incomplete one", async () => {
  const { path, files } = open(100);
  writeFileSync(path, "torn");
  files.append("whole");
  await files.close();
  expect(readFileSync(path, "utf8")).toBe("torn\nwhole\n");
});
