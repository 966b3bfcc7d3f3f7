/** Reuses the files of an earlier restore, since restic before 0.17 downloads all files of a snapshot. */
// oxlint-disable-next-line no-restricted-imports -- moves files between trees
import { lstat, readdir, realpath, rename, utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import { assert } from "@trireme/base";
import { runProgram } from "@trireme/system";

/** A folder that a snapshot of the same repository was restored to. Nothing else may have access to it. */
export interface RestoreBase {
  readonly id: string;
  readonly folder: string;
}

/** Each path is an argument of restic, which compares each file with all of them. */
const MAX_PATHS = 1000;
/** A path that as a pattern matches only itself. */
const LITERAL = /^[\w/.,@#+=-]{1,500}$/;

/** Returns the largest parts of `folder` that the output of `restic diff --metadata --json` shows as unchanged. */
export async function unchangedPaths(folder: string, diff: string): Promise<string[]> {
  const lines = diff.trim().split("\n");
  const isComplete = lines.pop()!.startsWith('{"message_type":"statistics"');
  // The names of one file must come from the same restore.
  const linked = await runProgram(["find", folder, "!", "-type", "d", "-links", "+1", "-print", "-quit"]);
  if (!isComplete || linked !== "") return [];
  const changes = new Map<string, string>();
  for (const line of lines) {
    const { path, modifier } = JSON.parse(line) as { path: string; modifier: string };
    changes.set(path.replace(/\/$/, ""), modifier);
    for (let parent = dirname(path); !changes.has(parent); parent = dirname(parent)) changes.set(parent, "U");
  }
  const found: { path: string; bytes: number }[] = [];
  const parents = ["/"];
  for (const parent of parents) {
    const paths = (await readdir(join(folder, parent))).map((name) => join(parent, name));
    for (const path of paths.filter((one) => LITERAL.test(one))) {
      const stats = await lstat(join(folder, path));
      if (!changes.has(path)) found.push({ path, bytes: stats.isDirectory() ? Number.MAX_VALUE : stats.size });
      // With any other modifier, the folder was removed or is now a file or a link.
      else if (stats.isDirectory() && changes.get(path) === "U") parents.push(path);
    }
  }
  return found
    .toSorted((a, b) => b.bytes - a.bytes)
    .slice(0, MAX_PATHS)
    .map(({ path }) => path);
}

/** Moves paths from one tree to another, and keeps the times of their new parents. */
export async function movePaths(paths: readonly string[], from: string, to: string): Promise<void> {
  const root = await realpath(to);
  for (const [parent, children] of Map.groupBy(paths, (path) => dirname(root + path))) {
    assert((await realpath(parent)) === parent, "a folder of both snapshots is a link");
    const { atimeMs, mtimeMs } = await lstat(parent);
    for (const path of children) await rename(from + path, root + path);
    await utimes(parent, atimeMs / 1000, mtimeMs / 1000);
  }
}
