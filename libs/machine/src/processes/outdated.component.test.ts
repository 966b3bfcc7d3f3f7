import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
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
