/** Goal: the workflow is valid, and signs as install.sh verifies. Method: actionlint, and the script of that step. */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { parse } from "yaml";
import { signRelease } from "../../services/cli/src/commands/develop/release.ts";
import { packNpm } from "./formats.ts";

const ROOT = join(import.meta.dirname, "../..");
const WORKFLOW = readFileSync(join(ROOT, ".github/workflows/release.yaml"), "utf8");
const TOOLS = join(ROOT, ".tools/actionlint");
const hasConda = existsSync(TOOLS) || spawnSync("sh", ["-c", "command -v micromamba"]).status === 0;

it.skipIf(!hasConda)("passes actionlint", { timeout: 600_000 }, () => {
  if (!existsSync(TOOLS))
    execFileSync("micromamba", [
      "create",
      "-qy",
      "-p",
      TOOLS,
      "--override-channels",
      "-c",
      "conda-forge",
      "actionlint",
    ]);
  const lint = (input: string) => spawnSync(`${TOOLS}/bin/actionlint`, ["-"], { input, encoding: "utf8" });
  expect(lint(WORKFLOW)).toMatchObject({ status: 0, stdout: "" });
  // actionlint checks the inputs of an action only if a tag names it.
  const byTags = WORKFLOW.replaceAll(/@\w{40} # (v\d+)\S*/g, "@$1");
  expect(lint(byTags)).toMatchObject({ status: 0, stdout: "" });
  expect(lint(byTags.replace("fetch-depth", "planted")).stdout).toContain("planted");
});

it("writes the signature of `dev release --sign`, and fails with another key than the published one", () => {
  const cwd = mkdtempSync(`${tmpdir()}/trireme-workflow-`);
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const { jobs } = parse(WORKFLOW) as { jobs: { publish: { steps: { name?: string; run: string }[] } } };
  const { run } = jobs.publish.steps.find(({ name }) => name === "Sign")!;
  const bash = (script: string): number | null => spawnSync("bash", ["-ec", script], { cwd }).status;
  const sign = (published: string): number | null =>
    bash(`rm *.sig; RUNNER_TEMP=tmp SIGNING_KEY=$(cat key) PUBLIC_KEY=$(cat ${published})\n${run}`);
  bash("mkdir tmp; for name in key other; do ssh-keygen -t ed25519 -N '' -f $name; done; sha256sum *.pub >SHA256SUMS");
  signRelease(cwd, `${cwd}/key`);
  const expected = readFileSync(`${cwd}/SHA256SUMS.sig`, "utf8");
  expect([sign("key.pub"), readFileSync(`${cwd}/SHA256SUMS.sig`, "utf8")]).toEqual([0, expected]);
  expect(sign("other.pub")).not.toBe(0);
});

it("names each action by its commit", () => {
  expect(WORKFLOW.match(/uses: .*/g)!.filter((line) => !/@[0-9a-f]{40} # v/.test(line))).toEqual([]);
});

it("publishes to npm with provenance and without a stored token, from one job", () => {
  const { jobs } = parse(WORKFLOW) as { jobs: Record<string, { permissions: object }> };
  expect(WORKFLOW.match(/secrets\.\w+/g)).toEqual(["secrets.RELEASE_SIGNING_KEY"]);
  expect(Object.keys(jobs).filter((name) => "id-token" in jobs[name]!.permissions)).toEqual(["npm"]);
  expect(JSON.stringify(jobs["npm"])).toMatch(/npm publish .*--provenance/);
});

it("builds npm packages that name the repository of their provenance", async () => {
  vi.stubEnv("GITHUB_REPOSITORY", "example/trireme");
  onTestFinished(() => void vi.unstubAllEnvs());
  const input = await packNpm({}, [], { version: "1.0.0", commit: "", time: 0 });
  const manifest = execFileSync("tar", ["-xzOf", "-", "package/package.json"], { input, encoding: "utf8" });
  expect(JSON.parse(manifest)).toMatchObject({ repository: { url: "git+https://github.com/example/trireme.git" } });
});
