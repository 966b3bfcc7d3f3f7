import { spawn } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it, onTestFinished } from "vitest";
import { findProgram } from "../required-programs.ts";
import { isOutdated } from "./outdated.ts";
import { processIdOf, writePidFile } from "./process-id.ts";
import type { ChildSpec } from "./supervisor-spec.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-outdated-"));
const child = spawn("sleep", ["1", "600"], { stdio: "ignore" });
afterAll(() => {
  child.kill();
  rmSync(dir, { recursive: true });
});

it("a process is outdated if its command differs, unless it holds connections", async () => {
  const pidFile = join(dir, "child.pid");
  writePidFile(pidFile, processIdOf(child.pid!)!);
  const spec = (command: string[], more: Partial<ChildSpec> = {}): ChildSpec => {
    return { name: "child", command, logFile: "", pidFile, ...more };
  };
  // `spawn` returns during the exec, before the kernel shows the arguments.
  await expect.poll(() => isOutdated(spec(["sleep", "600"]))).toBe(true);
  expect(isOutdated(spec(["sleep", "1", "600"]))).toBe(false);
  expect(isOutdated(spec(["sleep", "600"], { holdsConnections: true }))).toBe(false);
  expect(isOutdated(spec(["sleep", "1", "600"], { sandbox: { user: 1, dir } }))).toBe(process.getuid?.() === 0);
});

it("a process is outdated once its program is replaced at the same path", async () => {
  const spec = { name: "copy", command: [join(dir, "sleep"), "600"], logFile: "", pidFile: join(dir, "copy.pid") };
  const install = (): void => {
    rmSync(spec.command[0]!, { force: true });
    copyFileSync(findProgram("sleep")!, spec.command[0]!);
  };
  install();
  const copy = spawn(spec.command[0]!, ["600"], { stdio: "ignore" });
  onTestFinished(() => void copy.kill());
  writePidFile(spec.pidFile, processIdOf(copy.pid!)!);
  expect(isOutdated(spec)).toBe(false);
  install();
  await expect.poll(() => isOutdated(spec)).toBe(true);
});
