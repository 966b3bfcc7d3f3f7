// Runs the script next to this file with V8's code cache. Node's own compile cache contains only top-level code and is
// written at exit. This one is written once the program has started, so it contains all functions used during start-up.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { cachedDataVersionTag } from "node:v8";
import { Script } from "node:vm";
import { crc32 } from "node:zlib";

/** Programs have started after this time, even if a whole cluster starts on a small machine. */
const WARM_MS = 8_000;

function compile(filename: string): Script {
  const source = readFileSync(filename);
  // V8 compares only the length of the source, so the name contains its checksum.
  const cache = `${dirname(filename)}/code-cache/${basename(filename)}-${crc32(source)}-${cachedDataVersionTag()}`;
  const cachedData = existsSync(cache) ? readFileSync(cache) : undefined;
  const script = new Script(source.toString(), { filename, cachedData });
  if (script.cachedDataRejected !== false) setTimeout(save, WARM_MS, script, cache).unref();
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
    process.emitWarning(`failed to write code cache: ${String(thrown)}`);
  }
}

const main = compile(import.meta.filename.replace(/\.mjs$/, ".js")).runInThisContext() as (
  meta: ImportMeta,
) => Promise<void>;
await main(import.meta);
