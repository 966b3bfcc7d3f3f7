// Node's own compile cache contains only top-level code. This one also contains the functions that have run.
import { chmodSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { cachedDataVersionTag } from "node:v8";
import { Script } from "node:vm";
import { crc32 } from "node:zlib";

/** A point in the life of a program at which its cache is written. */
export interface Stage {
  readonly name: string;
  /** Arranges for `write` to be called at that point. `isCached` tells whether this run has started from a cache. */
  readonly schedule: (write: () => void, isCached: boolean) => void;
}

/** Runs a script of build.ts with V8's code cache. `stages` are ordered by the quality of their caches, best first. */
export function runScript(filename: string, meta: ImportMeta, stages: readonly Stage[]): Promise<void> {
  const source = readFileSync(filename);
  // V8 compares only the length of the source, so the name contains its checksum.
  const prefix = `${dirname(filename)}/code-cache/${basename(filename)}-${crc32(source)}-${cachedDataVersionTag()}`;
  const caches = stages.map(({ name, schedule }) => ({ schedule, path: `${prefix}-${name}` }));
  const best = caches.find(({ path }) => existsSync(path));
  const script = new Script(source.toString(), { filename, cachedData: best && readFileSync(best.path) });
  const isCached = best !== undefined && !script.cachedDataRejected;
  const better = isCached ? caches.slice(0, caches.indexOf(best)) : caches;
  for (const { schedule, path } of better) {
    // Keep a cache that another process writes meanwhile. The first server of a cluster runs the most code.
    schedule(() => (path === best?.path || !existsSync(path)) && save(script, path), isCached);
  }
  return (script.runInThisContext() as (meta: ImportMeta) => Promise<void>)(meta);
}

function save(script: Script, cache: string): void {
  const temporary = `${cache}.${process.pid}`;
  try {
    // Root executes these files, so no umask may let others write them.
    mkdirSync(dirname(cache), { recursive: true, mode: 0o755 });
    // V8 does not detect a damaged cache, so it must be durable before it is renamed into place.
    writeFileSync(temporary, script.createCachedData(), { flush: true, mode: 0o644 });
    // Other users run the same commands, whatever the umask of this one.
    chmodSync(temporary, 0o644);
    renameSync(temporary, cache);
  } catch (thrown) {
    // Only root can write to an installed release, and most sandboxes have no cache of their own.
    if (["EACCES", "EROFS", "ENOENT"].includes((thrown as NodeJS.ErrnoException).code ?? "")) return;
    process.emitWarning(`failed to write code cache: ${String(thrown)}`);
  }
}
