import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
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

it("hands over, terminates each priority after the lower ones have ended, and then copies", async () => {
  const clock = new ManualClock();
  const file = join(dir, "shutdown");
  const pods = [5, 0].map((priority): Pod => {
    return { metadata: { name: `p${priority}`, uid: `p${priority}` }, spec: { containers: [], priority } };
  });
  const running = new Set(["p5", "p0"]);
  const ended = new Set<string>();
  const calls: string[] = [];
  let step = Promise.withResolvers<void>();
  const call = (name: string): Promise<void> => {
    calls.push(name);
    step = Promise.withResolvers();
    return step.promise;
  };
  const finishStep = async (): Promise<void> => {
    step.resolve();
    await step.promise;
    clock.advance(1000);
  };
  const departure = {
    clear() {},
    handOver: (ms: number) => call(`hand over ${ms}`),
    copyRemaining: () => call("copy"),
  };
  const shutdown = new NodeShutdown({
    file,
    departure: () => departure,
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
  clock.advance(5000);
  expect([shutdown.isActive, ended.size, calls]).toEqual([false, 0, ["hand over 30000"]]);
  await finishStep();
  expect([shutdown.isActive, [...ended]]).toEqual([true, ["p0"]]);
  running.delete("p0");
  clock.advance(1000);
  expect([[...ended], calls.length]).toEqual([["p0", "p5"], 1]);
  running.clear();
  clock.advance(5000);
  expect([calls.slice(1), existsSync(`${file}.done`)]).toEqual([["copy"], false]);
  await finishStep();
  expect(existsSync(`${file}.done`)).toBe(true);
  rmSync(file);
  clock.advance(1000);
  expect(shutdown.isActive).toBe(false);
  shutdown.stop();
});
