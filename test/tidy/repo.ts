import { readFileSync, readdirSync, statSync } from "node:fs";
import { join, relative } from "node:path";

/** A file of the repository. `path` is relative to the root. */
export interface RepoFile {
  readonly path: string;
  readonly text: string;
}

/** A violation of a rule. `message` explains the fix. */
export interface Violation {
  readonly path: string;
  readonly rule: string;
  readonly message: string;
}

export const ROOT = join(import.meta.dirname, "../..");

const IGNORED = new Set(["node_modules", ".git", ".tools", ".build", "gen", "coverage"]);

/** Returns all text files that are not generated, in a stable order. */
export function readRepo(root = ROOT): RepoFile[] {
  const files: RepoFile[] = [];
  const walk = (dir: string): void => {
    for (const name of readdirSync(dir).toSorted()) {
      if (IGNORED.has(name)) continue;
      const path = join(dir, name);
      if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) walk(path);
      else if (/\.(tsx?|md|txt|sh|json|proto|py|yaml)$/.test(name)) {
        files.push({ path: relative(root, path), text: readFileSync(path, "utf8") });
      }
    }
  };
  walk(root);
  return files;
}
