// Runs the script next to this file with V8's code cache. Node's own compile cache contains only top-level code and is
// written at exit. This one is written while the program runs, so it contains all functions used during start-up.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { cachedDataVersionTag } from "node:v8";
import { Script } from "node:vm";
import { crc32 } from "node:zlib";

/** Programs have started after this time, even if a whole cluster starts on a small machine. */
const WARM_MS = 8_000;
/** When a cache is written, best first. The earlier one serves programs that are stopped before they are warm. */
const SAVE_AT_MS = [WARM_MS, 2_000];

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
  try {
    mkdirSync(dirname(cache), { recursive: true });
    // V8 does not detect a damaged cache, so it must be durable before it is renamed into place.
    writeFileSync(temporary, script.createCachedData(), { flush: true });
    renameSync(temporary, cache);
  } catch (thrown) {
    // Only root can write to an installed release, and most sandboxes have no cache of their own.
    if (["EACCES", "EROFS", "ENOENT"].includes((thrown as NodeJS.ErrnoException).code ?? "")) return;
    process.emitWarning(`failed to write code cache: ${String(thrown)}`);
  }
}

const script = compile(import.meta.filename.replace(/\.mjs$/, ".js"));
await (script.runInThisContext() as (meta: ImportMeta) => Promise<void>)(import.meta);
