// Runs the script next to this file with V8's code cache. Node's own compile cache contains only top-level code and is
// written at exit. This one is written while the program runs, so it contains all functions used during start-up.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { cachedDataVersionTag, setFlagsFromString } from "node:v8";
import { Script } from "node:vm";
import { isMainThread } from "node:worker_threads";
import { crc32 } from "node:zlib";

/** Programs have started after this time, even if a whole cluster starts on a small machine. */
const WARM_MS = 8_000;
/** When a cache is written, best first. The earlier one serves programs that are stopped before they are warm. */
const SAVE_AT_MS = [WARM_MS, 2_000];

/**
 * How often a function runs before V8 optimizes it. The threshold is raised during start-up, since most of that code
 * never runs again. Flags cannot be read, so the default is known for one version of V8 only.
 */
const THRESHOLDS = { version: "13.6.", startup: 4_000, default: 400 };

let threshold = THRESHOLDS.default;

function setThreshold(calls: number): void {
  if (calls === threshold || !process.versions.v8.startsWith(THRESHOLDS.version)) return;
  threshold = calls;
  setFlagsFromString(`--invocation-count-for-maglev=${calls}`);
}

function compile(filename: string): Script {
  const source = readFileSync(filename);
  // V8 compares only the length of the source, so the name contains its checksum.
  const prefix = `${dirname(filename)}/code-cache/${basename(filename)}-${crc32(source)}-${cachedDataVersionTag()}`;
  const caches = SAVE_AT_MS.map((ms) => ({ ms, path: `${prefix}-${ms}` }));
  const best = caches.find(({ path }) => existsSync(path));
  const script = new Script(source.toString(), { filename, cachedData: best && readFileSync(best.path) });
  const cachedMs = best === undefined || script.cachedDataRejected === true ? 0 : best.ms;
  for (const { ms, path } of caches) {
    // Keep a cache that another process writes meanwhile. The first server of a cluster runs the most code.
    const isWanted = (): boolean => path === best?.path || !existsSync(path);
    if (ms > cachedMs) setTimeout(() => isWanted() && save(script, path), ms).unref();
  }
  return script;
}

function save(script: Script, cache: string): void {
  const temporary = `${cache}.${process.pid}`;
  const before = threshold;
  // A cache is valid only for the flags that it was written with.
  setThreshold(THRESHOLDS.default);
  const data = script.createCachedData();
  setThreshold(before);
  try {
    mkdirSync(dirname(cache), { recursive: true });
    // V8 does not detect a damaged cache, so it must be durable before it is renamed into place.
    writeFileSync(temporary, data, { flush: true });
    renameSync(temporary, cache);
  } catch (thrown) {
    process.emitWarning(`failed to write code cache: ${String(thrown)}`);
  }
}

const main = compile(import.meta.filename.replace(/\.mjs$/, ".js")).runInThisContext() as (
  meta: ImportMeta,
) => Promise<void>;
const started = main(import.meta);
// Node's own modules have a code cache too. The program has loaded them by now, but a worker thread loads them again.
if (isMainThread) {
  const endStartup = (): void => setThreshold(THRESHOLDS.default);
  setThreshold(THRESHOLDS.startup);
  setTimeout(endStartup, WARM_MS).unref();
  process.once("worker", endStartup);
}
await started;
