import { devNull } from "node:os";
import { MAX_COMMIT_FIELD_LENGTH } from "@trireme/api";
import { findProgram } from "@trireme/machine";
import type { Commit } from "@trireme/release";
import { tryProgram } from "@trireme/system";
import { plainLine } from "../../shared/colour.ts";

/** CI systems check out a detached HEAD, and name its branch in a variable. That of a pull request comes first. */
const BRANCH_VARIABLES = ["GITHUB_HEAD_REF", "GITHUB_REF_NAME", "CI_COMMIT_REF_NAME", "BRANCH_NAME"];

/**
 * For a missing object, git starts `git fetch`, which can run the repository's hooks even if no protocol is allowed.
 * With these paths it finds no program to start.
 */
const NO_PROGRAMS = { PATH: devNull, GIT_EXEC_PATH: devNull, GIT_ALLOW_PROTOCOL: "" };

/**
 * Returns the output of git, which is empty without git or a repository. A pod may have written the repository's
 * configuration, so git must run none of its programs. That rules out `git status`, `git log` and `git ls-files`.
 */
async function runGit(folder: string, args: readonly string[], variables = process.env): Promise<string> {
  const program = findProgram("git");
  if (program === undefined) return "";
  const options = { env: { ...variables, ...NO_PROGRAMS }, timeout: 10_000 };
  return (await tryProgram([program, "-C", folder, ...args], options)).stdout.trim();
}

/** Returns the commit that a folder has checked out, if any. */
export async function readCommit(folder: string, variables = process.env): Promise<Commit> {
  const git = (...args: string[]) => runGit(folder, args, variables);
  const commit = await git("rev-parse", "--verify", "HEAD");
  if (!/^[\da-f]{40,64}$/.test(commit)) return {};
  const [object, head] = await Promise.all([git("cat-file", "commit", commit), git("symbolic-ref", "--short", "HEAD")]);
  // An empty line ends the headers of a commit.
  const commitSubject = boundedLine(/\n\n(.*)/.exec(object)?.[1]);
  const branch = boundedLine(head || BRANCH_VARIABLES.map((name) => variables[name]).find(Boolean));
  return { commit, ...(commitSubject && { commitSubject }), ...(branch && { branch }) };
}

/** Returns the files below a folder that its commit has, except those that only keep the folder in git. */
export async function trackedFiles(folder: string): Promise<string[]> {
  const names = await runGit(folder, ["ls-tree", "-r", "-z", "--name-only", "HEAD"]);
  return names.split("\0").filter((name) => name !== "" && !/(?:^|\/)\.git(?:ignore|keep)$/.test(name));
}

const boundedLine = (text = ""): string => plainLine(text).slice(0, MAX_COMMIT_FIELD_LENGTH).toWellFormed().trim();
