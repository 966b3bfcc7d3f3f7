import type { Dirent, Stats } from "node:fs";
import { opendir, stat } from "node:fs/promises";
import { join, relative } from "node:path";
import { TriremeError, ignoring } from "@trireme/base";

/** Sockets lie near the top of a folder, so the search goes level by level, and ends after this many entries. */
const MAX_ENTRIES = 20_000;

/**
 * Throws if a folder that a copy shares with its project leads to a process. A read-only mount does not keep a pod from
 * writing to a socket or a pipe, such as those of the project's database.
 */
export async function checkHasOnlyFiles(root: string): Promise<void> {
  const folders: string[] = [];
  const visit = (path: string, entry: Dirent | Stats): void => {
    if (entry.isDirectory()) folders.push(path);
    if (!entry.isSocket() && !entry.isFIFO()) return;
    const name = relative(root, path) || "the read-only mount";
    throw new TriremeError("Invalid", `${name} is a socket or a pipe, which a copy must not share with its project`);
  };
  visit(root, await stat(root));
  let left = MAX_ENTRIES;
  for (const folder of folders) {
    const entries = await ignoring("ENOENT", opendir(folder));
    for await (const entry of entries ?? []) {
      if (left-- === 0) return;
      visit(join(folder, entry.name), entry);
    }
  }
}
