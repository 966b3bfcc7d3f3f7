import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { runProgram } from "@trireme/system";
import { expect, it, onTestFinished } from "vitest";
import { JEMALLOC_ENVIRONMENT, canPreloadJemalloc } from "./jemalloc.ts";

/** Frees 15 of each 16 buffers of 200 MB, and prints the megabytes that the process has kept. */
const FRAGMENT = `
const before = process.memoryUsage.rss();
let buffers = Array.from({ length: 12_500 }, () => Buffer.allocUnsafeSlow(16_000).fill(1));
buffers = buffers.filter((_, index) => index % 16 === 0);
// The second collection waits until the buffers of the first are freed.
gc();
gc();
console.log((process.memoryUsage.rss() - before) / 1e6);`;

it("returns the free memory between live buffers, which glibc keeps", async () => {
  const kept = async (env: NodeJS.ProcessEnv): Promise<number> =>
    Number(await runProgram([process.execPath, "--expose-gc", "--eval", FRAGMENT], { env }));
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
