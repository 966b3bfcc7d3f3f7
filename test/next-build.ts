import { cpSync, globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { VERSION } from "@trireme/base";

const ROOT = resolve(import.meta.dirname, "..");

/** The version at which upgrade tests end. */
export const NEXT_VERSION = "99.0.0";

/** Copies this build into a new or empty folder, as {@link NEXT_VERSION}. Its `tri` needs TRIREME_NO_BUILD. */
export function copyAsNextVersion(dir: string): void {
  const files = ["tri", "deploy/runtime/lock.json", ".build/*.{js,mjs}", ".build/{cli,images,patroni,ui}"];
  for (const path of globSync(files, { cwd: ROOT }))
    cpSync(join(ROOT, path), join(dir, path), { recursive: true, verbatimSymlinks: true });
  // Node and the pinned runtime.
  symlinkSync(join(ROOT, ".tools"), join(dir, ".tools"));
  for (const path of globSync(`${dir}/.build/{,cli/}*.{js,mjs}`))
    writeFileSync(path, readFileSync(path, "utf8").replaceAll(`VERSION="${VERSION}"`, `VERSION="${NEXT_VERSION}"`));
}
