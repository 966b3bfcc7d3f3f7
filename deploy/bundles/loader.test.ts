import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { transformSync } from "esbuild";
import { expect, it, onTestFinished } from "vitest";

/** Returns a program with the given code. By default, it runs just long enough for its early cache to be written. */
function createProgram(code = `setTimeout(() => console.log("done"), 2100);`) {
  const dir = mkdtempSync(join(tmpdir(), "trireme-loader-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const loader = readFileSync(join(import.meta.dirname, "loader.ts"), "utf8");
  writeFileSync(`${dir}/program.mjs`, transformSync(loader, { loader: "ts" }).code);
  writeFileSync(`${dir}/program.js`, `(async function (meta) { ${code} })`);
  const run = async (): Promise<string> => (await promisify(execFile)(process.execPath, [`${dir}/program.mjs`])).stdout;
  const cache = (): string => `${dir}/code-cache/${readdirSync(`${dir}/code-cache`).toSorted()[0]}`;
  return { cache, run };
}

it("writes a cache during start-up that the next run accepts", async () => {
  const { cache, run } = createProgram();
  await run();
  const written = statSync(cache()).ino;
  expect(await run()).toBe("done\n");
  expect(statSync(cache()).ino).toBe(written);
});

it("replaces a cache that V8 rejects", async () => {
  const { cache, run } = createProgram();
  await run();
  writeFileSync(cache(), Buffer.alloc(64));
  expect(await run()).toBe("done\n");
  expect(statSync(cache()).size).toBeGreaterThan(64);
});

it("loads a worker thread with the default flags, and restores the start-up flags if the worker has a cache", async () => {
  // The version tag of a code cache changes with the flags.
  const { run } = createProgram(`
    const { cachedDataVersionTag } = process.getBuiltinModule("node:v8");
    const { Worker, isMainThread, parentPort } = process.getBuiltinModule("node:worker_threads");
    const { once } = process.getBuiltinModule("node:events");
    const { setTimeout: sleep } = process.getBuiltinModule("node:timers/promises");
    const initial = cachedDataVersionTag();
    if (!isMainThread) return parentPort.postMessage(initial);
    await sleep(0);
    const startup = cachedDataVersionTag();
    const warmAt = performance.now() + 8100;
    const [worker] = await once(new Worker(meta.filename), "message");
    while (cachedDataVersionTag() !== startup && performance.now() < warmAt) await sleep(10);
    console.log(JSON.stringify({ initial, startup, worker, last: cachedDataVersionTag() }));
  `);
  const first = JSON.parse(await run());
  expect(first.startup).not.toBe(first.initial);
  expect(first).toMatchObject({ worker: first.initial, last: first.initial });
  expect(JSON.parse(await run())).toEqual({ ...first, last: first.startup });
});
