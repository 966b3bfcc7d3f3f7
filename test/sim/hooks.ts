import { registerHooks } from "node:module";
import type { Bug } from "./bugs.ts";

/** The modules that are replaced in a simulation. */
const REPLACEMENTS: ReadonlyMap<string, string> = new Map([
  ["@grpc/grpc-js", "./world/grpc.ts"],
  ["node:fs/promises", "./world/fs.ts"],
  ["node:crypto", "./world/crypto.ts"],
  ["node:https", "./world/https.ts"],
  ["node:tls", "./world/tls.ts"],
  ["./port-listener.ts", "./world/tls.ts"],
  ["node:timers/promises", "./world/timers.ts"],
]);

/** The modules whose imports are replaced: the store, the apiserver's storage, the gRPC stubs, and the listeners. */
const UNDER_TEST =
  /\/(services\/(state-store\/src|apiserver\/src\/storage)\/|libs\/proto\/src\/gen\/|libs\/(pki\/src\/tls-server|overload\/src\/index)\.ts)/;

/** Replaces the store's dependencies with simulated ones in all later imports. */
export function simulateModules(): void {
  registerHooks({
    resolve(specifier, context, nextResolve) {
      const replacement = REPLACEMENTS.get(specifier);
      if (replacement === undefined || context.parentURL === undefined || !UNDER_TEST.test(context.parentURL)) {
        return nextResolve(specifier, context);
      }
      return { url: new URL(replacement, import.meta.url).href, format: "module-typescript", shortCircuit: true };
    },
  });
}

/** Plants a bug in all later imports. They throw unless each patch matches the source exactly once. */
export function plantBug(bug: Bug<string>): void {
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context);
      const changes = bug.changes.filter(({ file }) => url.endsWith(file));
      if (changes.length === 0) return loaded;
      let source = String(loaded.source);
      for (const { file, from, to } of changes) {
        const places = source.split(from).length - 1;
        if (places !== 1) throw new Error(`bug "${bug.name}": ${file} contains "${from}" ${places} times, must be 1`);
        source = source.replace(from, () => to);
      }
      return { ...loaded, source };
    },
  });
}
