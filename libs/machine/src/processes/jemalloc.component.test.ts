import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { runProgram } from "@trireme/system";
import { expect, it, onTestFinished } from "vitest";
import { JEMALLOC_ENVIRONMENT, canPreloadJemalloc } from "./jemalloc.ts";

/** Frees 15 of each 16 buffers of 200 MB, and prints the megabytes that the process has kept beside the others. */
const FRAGMENT = `
const before = process.memoryUsage.rss();
const buffers = Array.from({ length: 12_500 }, () => Buffer.allocUnsafeSlow(16_000).fill(1));
for (const index of buffers.keys()) if (index % 16 !== 0) buffers[index] = undefined;
setImmediate(() => {
  gc();
  const { rss, arrayBuffers } = process.memoryUsage();
  console.log((rss - before - arrayBuffers) / 1e6);
});`;
/** A collection otherwise frees buffers later, in another thread. */
const FLAGS = ["--expose-gc", "--no-concurrent-array-buffer-sweeping"];

it("returns the free memory between live buffers, which glibc keeps", async () => {
  const kept = async (env: NodeJS.ProcessEnv): Promise<number> =>
    Number(await runProgram([process.execPath, ...FLAGS, "--eval", FRAGMENT], { env }));
  expect(canPreloadJemalloc(process.execPath)).toBe(true);
  expect(await kept({})).toBeGreaterThan(150);
  expect(await kept(JEMALLOC_ENVIRONMENT)).toBeLessThan(75);
});

it.each([
  ["is missing", `LD_PRELOAD=libmissing.so.2 exec "${process.execPath}" "$@"`],
  ["rejects a setting", `MALLOC_CONF=unknown:1 exec "${process.execPath}" "$@"`],
  ["ends the process", "kill -KILL $$"],
])("is not used if the library %s", (_, script) => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-jemalloc-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(`${dir}/node`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  expect(canPreloadJemalloc(`${dir}/node`)).toBe(false);
});
