import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { readInFolder } from "../../shared/project-files.ts";
import { type ManifestObject, parseManifests } from "./parse.ts";

const MANIFEST = /\.(ya?ml|json)$/;

/** Returns a folder's manifest files sorted by name, as kubectl does, or the path itself if it is not a folder. */
export function manifestFiles(path: string): string[] {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return [path];
  const files = readdirSync(path).filter((name) => MANIFEST.test(name));
  if (files.length === 0)
    throw cliError("file-not-found", `${path}: no *.yaml, *.yml or *.json files in this folder`, { place: path });
  return files.toSorted().map((name) => join(path, name));
}

/** Reads manifest files and folders. Throws a single error with all problems. */
export function readManifests(paths: readonly string[]): ManifestObject[] {
  const problems: Problem[] = [];
  const found: ManifestObject[] = [];
  for (const file of paths.flatMap(manifestFiles)) {
    try {
      if (file !== "-" && !existsSync(file)) throw cliError("file-not-found", `${file}: no such file`, { place: file });
      found.push(...parseManifests(file === "-" ? "stdin" : file, readInFolder(file).toString()));
    } catch (thrown) {
      problems.push(...problemsOf(thrown, file));
    }
  }
  if (problems.length > 0) throw new CliError(problems);
  return found;
}
