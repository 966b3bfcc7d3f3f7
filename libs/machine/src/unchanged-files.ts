/** Reuses the files of an earlier restore, since restic before 0.17 downloads all files of a snapshot. */
// oxlint-disable-next-line no-restricted-imports -- moves files between trees
import { lstat, readdir, realpath, rename, utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import { TriremeError, assert } from "@trireme/base";
import { runProgram, syncDirectory } from "@trireme/system";

/** A folder that a snapshot of the same repository was restored to. Nothing else may have access to it. */
export interface RestoreBase {
  readonly id: string;
  readonly folder: string;
}

/** How a restore combines its base with a download. All paths are absolute within the snapshot. */
export interface Reuse {
  /** The files and folders that are taken from the base. */
  readonly paths: readonly string[];
  /** The patterns that leave exactly these paths out of the download, in the order in which restic must get them. */
  readonly excludes: readonly string[];
  /** The changed paths that a negated pattern adds to the download again. */
  readonly exceptions: readonly string[];
}

export const NO_REUSE: Reuse = { paths: [], excludes: [], exceptions: [] };

/** Bounds each of the two kinds of patterns. Each is an argument of restic, which compares each file with all of them. */
const MAX_PATTERNS = 1000;
/** A path that as a pattern matches only itself. */
const LITERAL = /^[\w/.,@#+=-]{1,500}$/;
/** Replaces the bytes of a name that are not UTF-8, so two such names cannot be compared. */
const INVALID_BYTE = "\ufffd";
/** Renames wait for each other in the kernel, but a batch saves the round trips to the thread pool. */
const RENAMES_AT_ONCE = 64;

/**
 * Selects the parts of `folder` that the output of `restic diff --metadata --json` shows as unchanged. A folder with
 * mostly unchanged entries, such as one of uploads, is left out as a whole except for its changes. Of the entries of
 * all other folders, the largest are left out one by one.
 */
export async function selectUnchanged(folder: string, diff: string): Promise<Reuse> {
  const changes = parseChanges(diff);
  // The names of one file must come from the same restore.
  const linked = await runProgram(["find", folder, "!", "-type", "d", "-links", "+1", "-print", "-quit"]);
  if (changes === undefined || linked !== "") return NO_REUSE;
  const changesByParent = Map.groupBy(changes.keys(), dirname);
  const whole: { parent: string; unchanged: string[]; exceptions: string[] }[] = [];
  const singles: { path: string; bytes: number }[] = [];
  let patternsLeft = MAX_PATTERNS;
  const parents = ["/"];
  for (const parent of parents) {
    const paths = (await readdir(join(folder, parent))).map((name) => join(parent, name));
    const changed = changesByParent.get(parent) ?? [];
    // With any other modifier, a folder was removed or is now a file or a link.
    for (const path of paths.filter((one) => changes.get(one) === "U" && LITERAL.test(one)))
      if ((await lstat(join(folder, path))).isDirectory()) parents.push(path);
    const unchanged = paths.filter((path) => !changes.has(path));
    const exceptions = changed.filter((path) => changes.get(path) !== "-");
    const patterns = 1 + exceptions.length;
    const hasValidNames = ![...paths, ...changed].some((path) => path.includes(INVALID_BYTE));
    if (hasValidNames && patterns < unchanged.length && patterns <= patternsLeft) {
      whole.push({ parent, unchanged, exceptions });
      patternsLeft -= patterns;
      continue;
    }
    for (const path of unchanged.filter((one) => LITERAL.test(one))) {
      const stats = await lstat(join(folder, path));
      singles.push({ path, bytes: stats.isDirectory() ? Number.MAX_VALUE : stats.size });
    }
  }
  const largest = singles
    .toSorted((a, b) => b.bytes - a.bytes)
    .slice(0, MAX_PATTERNS)
    .map(({ path }) => path);
  // The last pattern that matches a path or one of its parents decides, so those of inner folders come later.
  const ofFolders = whole.flatMap(({ parent, exceptions }) => [join(parent, "*"), ...exceptions.map(negatedPattern)]);
  return {
    paths: [...whole.flatMap(({ unchanged }) => unchanged), ...largest],
    excludes: [...ofFolders, ...largest],
    exceptions: whole.flatMap(({ exceptions }) => exceptions),
  };
}

/** Returns restic's modifier for each changed path, and "U" for its parents. Undefined if the output is truncated. */
function parseChanges(diff: string): Map<string, string> | undefined {
  const lines = diff.trim().split("\n");
  if (!lines.pop()!.startsWith('{"message_type":"statistics"')) return undefined;
  const changes = new Map<string, string>();
  for (const line of lines) {
    const { path, modifier } = JSON.parse(line) as { path: string; modifier: string };
    changes.set(path.replace(/\/$/, ""), modifier);
    for (let parent = dirname(path); parent !== "/" && !changes.has(parent); parent = dirname(parent))
      changes.set(parent, "U");
  }
  return changes;
}

const negatedPattern = (path: string): string => `!${path.replaceAll(/[*?[\]\\]/g, "\\$&")}`;

/**
 * Completes the download `to` with the paths of `base`, and keeps the times of their new parents. The rest of the base
 * is left in `${base}.used`. Throws InternalError if the download lacks a change, as with restic before 0.13, which has
 * no negated patterns.
 */
export async function completeFromBase({ exceptions, paths }: Reuse, base: string, to: string): Promise<void> {
  const root = await realpath(to);
  for (const path of exceptions) {
    await lstat(root + path).catch((cause: unknown) => {
      throw new TriremeError("InternalError", `restic has not restored the changed path ${path}`, { cause });
    });
  }
  // A later attempt must not find a partly used base: it would neither download nor move the files that are gone.
  const from = `${base}.used`;
  await rename(base, from);
  await syncDirectory(dirname(base));
  for (const [parent, children] of Map.groupBy(paths, (path) => dirname(root + path))) {
    assert((await realpath(parent)) === parent, "a folder of both snapshots is a link");
    const { atimeMs, mtimeMs } = await lstat(parent);
    for (let start = 0; start < children.length; start += RENAMES_AT_ONCE) {
      const batch = children.slice(start, start + RENAMES_AT_ONCE);
      await Promise.all(batch.map((path) => rename(from + path, root + path)));
    }
    await utimes(parent, atimeMs / 1000, mtimeMs / 1000);
  }
}
