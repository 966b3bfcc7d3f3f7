import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir, uptime } from "node:os";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it, onTestFinished } from "vitest";
import { Watchdog } from "./watchdog.ts";

/** A folder stands in for the pod's cgroup. */
function setUp() {
  const dir = mkdtempSync(`${tmpdir()}/fence-`);
  const file = `${dir}/fence`;
  const group = `${dir}/pod`;
  const container = spawn("sleep", ["60"]);
  mkdirSync(`${group}/container`, { recursive: true });
  writeFileSync(`${group}/container/cgroup.procs`, `${container.pid}\n`);
  const watchdog = new Watchdog(file, silentLogger);
  onTestFinished(() => {
    container.kill();
    rmSync(dir, { recursive: true });
  });
  return { file, group, watchdog, signal: once(container, "exit").then(([, signal]) => signal as string) };
}

describe("Watchdog", () => {
  it("kills the processes of nested cgroups after the deadline", async () => {
    const { group, signal, watchdog } = setUp();
    watchdog.arm(uptime() * 1000, [group]);
    expect(await signal).toBe("SIGKILL");
  });

  it.each(["arm", "disarm"] as const)("kills on %s if the deadline has passed unnoticed", async (method) => {
    const { file, group, signal, watchdog } = setUp();
    writeFileSync(file, `${group}\n`);
    utimesSync(file, 1, 1);
    watchdog[method](uptime() * 1000 + 60_000, [group]);
    expect(await signal).toBe("SIGKILL");
  });
});
