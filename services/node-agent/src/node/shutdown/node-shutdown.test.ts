import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it } from "vitest";
import { NodeShutdown } from "./node-shutdown.ts";

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "shutdown-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

it("terminates each priority after the lower ones have ended, while the file exists", () => {
  const clock = new ManualClock();
  const file = join(dir, "shutdown");
  const pods = [5, 0].map((priority): Pod => {
    return { metadata: { name: `p${priority}`, uid: `p${priority}` }, spec: { containers: [], priority } };
  });
  const running = new Set(["p5", "p0"]);
  const ended = new Set<string>();
  const shutdown = new NodeShutdown({
    file,
    pods: () => pods,
    node: () => undefined,
    processesOf: (uid) => (running.has(uid) ? 2 : 0),
    end: ({ metadata }) => ended.add(metadata.name),
    events: { normal: () => undefined },
    clock,
    log: silentLogger,
  });
  shutdown.start();
  expect([shutdown.isActive, ended.size]).toEqual([false, 0]);
  writeFileSync(file, "60\n");
  clock.advance(1000);
  expect([shutdown.isActive, [...ended]]).toEqual([true, ["p0"]]);
  running.delete("p0");
  clock.advance(1000);
  expect([...ended]).toEqual(["p0", "p5"]);
  rmSync(file);
  clock.advance(1000);
  expect(shutdown.isActive).toBe(false);
  shutdown.stop();
});
