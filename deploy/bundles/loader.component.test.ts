import { execFile, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { buildSync } from "esbuild";
import { expect, it, onTestFinished } from "vitest";

function buildLoader(source: string, outfile: string): void {
  buildSync({
    entryPoints: [join(import.meta.dirname, source)],
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
  });
}

/** Returns a program that runs just long enough for its early cache to be written. */
function createProgram() {
  const dir = mkdtempSync(join(tmpdir(), "trireme-loader-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  buildLoader("loader.ts", `${dir}/program.mjs`);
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

it("runs the script of a command, and caches its first two successful runs", () => {
  const dir = mkdtempSync(join(tmpdir(), "trireme-loader-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  buildLoader("cli-loader.ts", `${dir}/cli.mjs`);
  writeFileSync(`${dir}/cli-main.mjs`, `console.log("all")`);
  const write = (text: string): void =>
    writeFileSync(`${dir}/cli-ps.js`, `(async () => { console.log("${text}"); process.exit(+process.argv[3] || 0); })`);
  const tri = (...args: string[]): string => spawnSync(process.execPath, [`${dir}/cli.mjs`, ...args]).stdout.toString();
  write("old");
  expect([tri("get"), tri("ps", "1"), tri("ps", "--help")]).toEqual(["all\n", "old\n", "old\n"]);
  expect(existsSync(`${dir}/code-cache`)).toBe(false);
  for (const caches of [1, 2, 2]) {
    expect(tri("ps")).toBe("old\n");
    expect(readdirSync(`${dir}/code-cache`)).toHaveLength(caches);
  }
  rmSync(`${dir}/code-cache`, { recursive: true });
  spawnSync("sh", ["-c", 'umask 0; exec "$@"', "sh", process.execPath, `${dir}/cli.mjs`, "ps"]);
  expect(statSync(`${dir}/code-cache`).mode & 0o777).toBe(0o755);
  write("new");
  expect(tri("ps")).toBe("new\n");
});
