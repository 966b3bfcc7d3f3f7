import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import type { Plugin } from "esbuild";

const NAMED_EXPORTS = /^export \{[^}]*\} from "[^"]+";/gm;

/**
 * Keeps the files of our libraries that only a lazy chunk uses out of the first page. esbuild treats all files behind
 * an index with named re-exports as reachable from each importer, but not those behind `export *`. Each such statement
 * therefore becomes a module of its own.
 */
export const splitIndex: Plugin = {
  name: "split-index",
  setup(build) {
    build.onLoad({ filter: /libs\/[^/]+\/src\/index\.ts$/ }, ({ path }) => ({
      loader: "ts",
      contents: readFileSync(path, "utf8").replaceAll(
        NAMED_EXPORTS,
        (statement) => `export * from "statement:${encodeURIComponent(statement)}";`,
      ),
    }));
    build.onResolve({ filter: /^statement:/ }, ({ path, importer }) => ({
      path: path.slice("statement:".length),
      namespace: "statement",
      sideEffects: false,
      pluginData: dirname(importer),
    }));
    build.onLoad({ filter: /^/, namespace: "statement" }, ({ path, pluginData }) => ({
      loader: "ts",
      contents: decodeURIComponent(path),
      resolveDir: pluginData as string,
    }));
  },
};
