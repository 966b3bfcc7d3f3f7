import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { MAX_COMMIT_FIELD_LENGTH } from "@trireme/api";
import { runProgram } from "@trireme/system";
import { afterEach, beforeEach, expect, it } from "vitest";
import { readCommit } from "./commit.ts";

let dir: string;
const git = (...args: string[]) => runProgram(["git", "-C", dir, ...args]);
const commit = (message: string) =>
  git("-c", "user.name=t", "-c", "user.email=t@example.com", "commit", "--allow-empty", "--no-gpg-sign", "-m", message);

beforeEach(async () => {
  dir = mkdtempSync(`${tmpdir()}/tri-commit-`);
  await git("init", "--initial-branch=main");
});
afterEach(() => rmSync(dir, { recursive: true }));

it("reads the subject and the branch, and takes the branch of a detached HEAD from CI", async () => {
  const ci = { GITHUB_HEAD_REF: "", GITHUB_REF_NAME: "cart" };
  expect(await readCommit(dir, ci)).toEqual({});
  await commit("Fix the cart\n\nIt was empty.");
  expect(await readCommit(dir, ci)).toMatchObject({ commitSubject: "Fix the cart", branch: "main" });
  await git("checkout", "--detach");
  expect(await readCommit(dir, ci)).toHaveProperty("branch", "cart");
  expect(await readCommit(dir, {})).not.toHaveProperty("branch");
});

it("shortens the subject, and removes escape sequences", async () => {
  await commit(`\u001b[2J${"a".repeat(1000)}`);
  expect(await readCommit(dir, {})).toHaveProperty("commitSubject", "a".repeat(MAX_COMMIT_FIELD_LENGTH));
});

it("runs no program of the configuration to fetch a missing commit", async () => {
  await git("config", "remote.origin.url", dir);
  await git("config", "remote.origin.promisor", "true");
  await git("config", "remote.origin.uploadpack", `echo > ${dir}/ran; false`);
  writeFileSync(`${dir}/.git/HEAD`, "a".repeat(40));
  expect(await readCommit(dir, { GIT_TRACE: `${dir}/trace` })).toEqual({ commit: "a".repeat(40) });
  // From git 2.40 on, even a fetch that fails runs a hook for the bundle that `fetch.bundleURI` names.
  expect(readFileSync(`${dir}/trace`, "utf8")).not.toContain("built-in: git fetch");
  expect(existsSync(`${dir}/ran`)).toBe(false);
});
