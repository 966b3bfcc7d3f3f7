import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { hookRunner, inspectHook, type RunHook } from "@trireme/system";
import { afterAll, expect, it, vi } from "vitest";
import { AddressHook, HOOK_SECONDS, MAX_ATTEMPTS, REPEAT_MS } from "./hook.ts";

const dir = mkdtempSync(`${tmpdir()}/trireme-hook-`);
afterAll(() => rmSync(dir, { recursive: true }));

function script(name: string, text: string): string {
  writeFileSync(`${dir}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o700 });
  return `${dir}/${name}`;
}

/** Returns the hook, the times of its runs, and a function that updates it once a second. */
function scheduled(result: RunHook) {
  const clock = new ManualClock();
  const runs: number[] = [];
  const hook = new AddressHook((...call) => {
    runs.push(clock.now());
    return result(...call);
  }, clock);
  const run = async (seconds: number, cause: string | undefined): Promise<void> => {
    for (let i = 0; i < seconds; i++, clock.advance(1000)) {
      hook.update(cause);
      await new Promise(setImmediate);
    }
  };
  return { hook, run, runs };
}

it("runs twice for each cause, so that a late request of the previous holder is overwritten", async () => {
  const { run, runs } = scheduled(async () => undefined);
  await run(200, "moved");
  await run(1, "a peer has returned");
  await run(200, undefined);
  expect(runs).toEqual([0, REPEAT_MS, 200_000]);
});

it("bounds its retries, keeps the problem, and starts over with a new cause", async () => {
  const { hook, run, runs } = scheduled(async () => "it failed");
  await run(2000, "moved");
  expect([runs.length, hook.problem]).toEqual([MAX_ATTEMPTS, "it failed"]);
  await run(1, "the file has changed");
  expect(runs).toHaveLength(MAX_ATTEMPTS + 1);
});

it("passes its variables but not the agent's, and keeps the output out of the problem", async () => {
  vi.stubEnv("TRIREME_TOKEN", "secret");
  const path = script("env", `echo "$NODE_NAME:$TRIREME_TOKEN" >${dir}/seen; echo password >&2; exit 3`);
  const problem = await hookRunner(path, HOOK_SECONDS, silentLogger)({ NODE_NAME: "a" }, new AbortController().signal);
  vi.unstubAllEnvs();
  expect([problem, readFileSync(`${dir}/seen`, "utf8")]).toEqual(["it exited with code 3", "a:\n"]);
});

it("terminates a run with its children once the node no longer holds the address", async () => {
  const child = `trap "touch ${dir}/ended; exit" TERM; touch ${dir}/started; sleep 20 & wait`;
  const { hook, run, runs } = scheduled(
    hookRunner(script("slow", `sh -c '${child}' & wait`), HOOK_SECONDS, silentLogger),
  );
  await run(1, "moved");
  await expect.poll(() => existsSync(`${dir}/started`), { timeout: 10_000 }).toBe(true);
  await run(1, "a peer has returned");
  await run(1, undefined);
  await expect.poll(() => existsSync(`${dir}/ended`), { timeout: 10_000 }).toBe(true);
  expect([runs.length, hook.problem]).toEqual([1, undefined]);
});

it("rejects a file that is missing, or that others can change", () => {
  expect(inspectHook(`${dir}/missing`).problem).toContain("does not exist");
  chmodSync(script("open", ""), 0o777);
  expect(inspectHook(`${dir}/open`).problem).toContain("other than root");
});
