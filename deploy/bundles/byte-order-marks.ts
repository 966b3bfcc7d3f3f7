import { readFile } from "node:fs/promises";
import type { Plugin } from "esbuild";

const DECODER = "new TextDecoder()";

/**
 * Makes msgpackr keep a byte order mark at the start of a string, such as a file from Windows in a ConfigMap. Without
 * its native module, which a release lacks, it decodes long strings with a TextDecoder that drops the mark.
 */
export const keepByteOrderMarks: Plugin = {
  name: "keep-byte-order-marks",
  setup(plugin) {
    plugin.onLoad({ filter: /\/msgpackr\/unpack\.js$/ }, async ({ path }) => {
      const source = await readFile(path, "utf8");
      if (!source.includes(DECODER)) throw new Error(`${path} has no "${DECODER}"; update or remove this plugin`);
      return { contents: source.replace(DECODER, 'new TextDecoder("utf-8", { ignoreBOM: true })') };
    });
  },
};
