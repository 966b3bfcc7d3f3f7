import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { transformSync } from "esbuild";
import { expect, it, onTestFinished } from "vitest";

/** Returns a program that runs just long enough for its early cache to be written. */
function createProgram() {
  const dir = mkdtempSync(join(tmpdir(), "trireme-loader-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const loader = readFileSync(join(import.meta.dirname, "loader.ts"), "utf8");
  writeFileSync(`${dir}/program.mjs`, transformSync(loader, { loader: "ts" }).code);
  writeFileSync(`${dir}/program.js`, `(async function (meta) { setTimeout(() => console.log("done"), 2100); })`);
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
