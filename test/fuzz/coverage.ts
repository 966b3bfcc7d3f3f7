/** Measures the coverage of each input with the counters of Jazzer.js' instrumentor. */
import { hash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire, registerHooks, stripTypeScriptTypes } from "node:module";
import { join } from "node:path";
import { OUTPUT } from "./target.ts";

const INSTRUMENTED =
  /\/(libs|services)\/[^/]+\/src\/(?!(.*\/)?gen\/)|\/node_modules\/(yaml|dns-packet|tar-stream)\/.*\.js$/;
const MAX_EDGES = 2 ** 20;

const jazzer = createRequire(join(import.meta.dirname, "jazzer/package.json"));
const cache = join(OUTPUT, `instrumented-${jazzer("@jazzer.js/instrumentor/package.json").version}`);

const counters = new Uint8Array(MAX_EDGES);
/** For each edge, one bit for each power of two that its counter has had. */
const seen = new Uint8Array(MAX_EDGES);
let edges = 0;

/** Instruments the modules that are imported from now on. Returns a list that receives their short string literals. */
export function instrumentImports(): readonly string[] {
  const literals: string[] = [];
  Object.assign(globalThis, { allocateCounters: (count: number) => counters.subarray(edges, (edges += count)) });
  mkdirSync(cache, { recursive: true });
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context);
      if (!INSTRUMENTED.test(url)) return loaded;
      const source = readFileSync(new URL(url), "utf8");
      literals.push(...new Set(source.match(/(?<=")[^\s"]{1,40}(?=")/g)));
      const isTypeScript = url.endsWith(".ts");
      const file = join(cache, hash("sha256", source));
      if (!existsSync(file)) writeFileSync(file, instrument(isTypeScript ? stripTypeScriptTypes(source) : source));
      return { format: isTypeScript ? "module" : loaded.format, source: readFileSync(file, "utf8") };
    },
  });
  return literals;
}

function instrument(source: string): string {
  const { plugin, edgeCount } = jazzer("@jazzer.js/instrumentor/dist/plugins/esmCodeCoverage.js").esmCodeCoverage();
  const options = { plugins: [plugin], retainLines: true, configFile: false };
  const { code } = jazzer("@babel/core").transformSync(source, options);
  return `"use strict"; const __jazzer_cov = allocateCounters(${edgeCount()}); ${code}`;
}

/** Returns whether the counters show anything new, and resets them. */
export function collectCoverage(): boolean {
  let isNew = false;
  for (let i = 0; i < edges; i++) {
    if (counters[i] === 0) continue;
    const bit = 1 << (31 - Math.clz32(counters[i]!));
    isNew ||= (seen[i]! & bit) === 0;
    seen[i]! |= bit;
    counters[i] = 0;
  }
  return isNew;
}

export function resetCounters(): void {
  counters.fill(0);
}

export function coveredEdges(): number {
  return seen.filter(Boolean).length;
}
