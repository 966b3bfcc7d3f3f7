/** Selects lines of the code that ships: libs/ and services/, without tests. */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseChangedLines } from "./changed-lines.ts";
import { ROOT } from "./files.ts";
import { isForTests } from "./inputs.ts";

/** The numbers of lines, which start at 1, by their file. */
export type Lines = ReadonlyMap<string, readonly number[]>;

const git = (...args: string[]): string =>
  execFileSync("git", args, { cwd: ROOT, encoding: "utf8", maxBuffer: 2 ** 28 });
const isSource = (file: string): boolean => /^(libs|services)\/.*\.ts$/.test(file) && !isForTests(file);

export const readLines = (file: string): string[] => readFileSync(join(ROOT, file), "utf8").split("\n");

/** Returns the commit at which this branch left origin/main, or else HEAD. */
export function branchPoint(): string {
  return (
    spawnSync("git", ["merge-base", "HEAD", "origin/main"], { cwd: ROOT, encoding: "utf8" }).stdout.trim() || "HEAD"
  );
}

/** Returns the lines that differ from a commit, including those of untracked files. No paths mean all paths. */
export function linesChangedSince(base: string, paths: readonly string[] = []): Lines {
  const diff = git("diff", "--unified=0", "--no-prefix", "--no-color", "--no-ext-diff", base, "--", ...paths);
  const changed = [...parseChangedLines(diff)].filter(([file]) => isSource(file));
  return new Map([...changed, ...wholeFiles("--others", "--", ...paths)]);
}

/** Returns all lines of these files and folders. */
export function linesIn(paths: readonly string[]): Lines {
  return wholeFiles("--cached", "--others", "--", ...paths);
}

function wholeFiles(...selection: string[]): Lines {
  const listed = git("ls-files", "--exclude-standard", ...selection).split("\n");
  const files = listed.filter((file) => isSource(file) && existsSync(join(ROOT, file)));
  return new Map(files.map((file) => [file, readLines(file).map((_, index) => index + 1)]));
}
