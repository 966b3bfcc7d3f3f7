import { existsSync } from "node:fs";
import { dirname, join } from "node:path";

/** Returns the folder with the bundles in `.build`: the root of this package, or of the checkout that contains it. */
export function findRoot(folder = import.meta.dirname): string {
  if (existsSync(join(folder, ".build/cli.mjs"))) return folder;
  if (dirname(folder) !== folder) return findRoot(dirname(folder));
  throw new Error("the programs of Trireme are missing: reinstall this package, or run `npm run build` in a checkout");
}
