// Runs the script next to this file with V8's code cache. Node's own compile cache contains only top-level code and is
// written at exit. This one is written while the program runs, so it contains all functions used during start-up.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { cachedDataVersionTag, setFlagsFromString } from "node:v8";
import { Script } from "node:vm";
import { BroadcastChannel, isMainThread } from "node:worker_threads";
import { crc32 } from "node:zlib";

/** Programs have started after this time, even if a whole cluster starts on a small machine. */
const WARM_MS = 8_000;
/** When a cache is written, best first. The earlier one serves programs that are stopped before they are warm. */
const SAVE_AT_MS = [WARM_MS, 2_000];

/**
 * V8 flags during start-up, and their defaults. Most start-up code never runs again, so only very hot functions are
 * optimized, and the bytecode of regular expressions is not. Flags cannot be read, so the defaults are known for one
 * version of V8 only.
 */
const FLAGS = {
  version: "13.6.",
  startup: "--invocation-count-for-maglev=4000 --no-regexp-peephole-optimization",
  default: "--invocation-count-for-maglev=400 --regexp-peephole-optimization",
};

/** The channel on which worker threads report that they no longer need the default flags. */
const LOADED_CHANNEL = "trireme.loaded";

let flags = FLAGS.default;

function setFlags(wanted: string): void {
  if (wanted === flags || !process.versions.v8.startsWith(FLAGS.version)) return;
  flags = wanted;
  setFlagsFromString(wanted);
}

/** Applies the start-up flags, except while worker threads load: a code cache is valid only for the default flags. */
function useStartupFlags(): void {
  const loaded = new BroadcastChannel(LOADED_CHANNEL).unref();
  let loading = 0;
  let isWarm = false;
  const update = (): void => setFlags(isWarm || loading > 0 ? FLAGS.default : FLAGS.startup);
  process.on("worker", () => {
    loading += 1;
    update();
  });
  loaded.onmessage = () => {
    loading -= 1;
    update();
  };
  setTimeout(() => {
    isWarm = true;
    loaded.close();
    update();
  }, WARM_MS).unref();
  // Node loads this module for the first listener, which is too late for its code cache.
  process.getBuiltinModule("node:cluster");
  update();
}

function compile(filename: string): { readonly script: Script; readonly isCached: boolean } {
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
  return { script, isCached: cachedMs === WARM_MS };
}

function save(script: Script, cache: string): void {
  const temporary = `${cache}.${process.pid}`;
  const before = flags;
  // A cache is valid only for the flags that it was written with.
  setFlags(FLAGS.default);
  const data = script.createCachedData();
  setFlags(before);
  try {
    mkdirSync(dirname(cache), { recursive: true });
    // V8 does not detect a damaged cache, so it must be durable before it is renamed into place.
    writeFileSync(temporary, data, { flush: true });
    renameSync(temporary, cache);
  } catch (thrown) {
    // Only root can write to an installed release.
    if ((thrown as NodeJS.ErrnoException).code === "EACCES") return;
    process.emitWarning(`failed to write code cache: ${String(thrown)}`);
  }
}

const { script, isCached } = compile(import.meta.filename.replace(/\.mjs$/, ".js"));
const started = (script.runInThisContext() as (meta: ImportMeta) => Promise<void>)(import.meta);
if (isMainThread) useStartupFlags();
else if (isCached) {
  const loaded = new BroadcastChannel(LOADED_CHANNEL);
  loaded.postMessage(undefined);
  loaded.close();
}
await started;
