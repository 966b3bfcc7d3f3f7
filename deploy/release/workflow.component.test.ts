/**
 * Goal: the workflows are valid and safe, and a release is signed and can be repeated. Method: actionlint, zizmor, and
 * the scripts of the steps.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { parse } from "yaml";
import { signRelease } from "../../services/cli/src/commands/develop/release.ts";
import { packNpm } from "./formats.ts";

const ROOT = join(import.meta.dirname, "../..");
const PATHS = [
  ".github/workflows/release.yaml",
  ".github/workflows/test.yaml",
  ".github/workflows/simulations.yaml",
  "deploy/github/deploy.yaml",
];
const WORKFLOW = readFileSync(join(ROOT, PATHS[0]!), "utf8");
const TOOLS = join(ROOT, ".tools/workflow-linters");
const hasConda = existsSync(TOOLS) || spawnSync("sh", ["-c", "command -v micromamba"]).status === 0;

it.skipIf(!hasConda).each(PATHS)("%s passes actionlint and zizmor", { timeout: 600_000 }, (path) => {
  const create = ["create", "-qy", "-p", TOOLS, "--override-channels", "-c", "conda-forge"];
  if (!existsSync(TOOLS)) execFileSync("micromamba", [...create, "actionlint", "zizmor"]);
  const text = readFileSync(join(ROOT, path), "utf8");
  const lint = (input: string) => spawnSync(`${TOOLS}/bin/actionlint`, ["-"], { input, encoding: "utf8" });
  expect(lint(text)).toMatchObject({ status: 0, stdout: "" });
  // actionlint checks the inputs of an action only if a tag names it.
  const byTags = text.replaceAll(/@\w{40} # (v\d+)\S*/g, "@$1");
  expect(lint(byTags)).toMatchObject({ status: 0, stdout: "" });
  expect(lint(byTags.replace("persist-credentials", "planted")).stdout).toContain("planted");
  const audit = spawnSync(`${TOOLS}/bin/zizmor`, ["--offline", path], { cwd: ROOT, encoding: "utf8" });
  expect(audit.status, audit.stdout).toBe(0);
});

/** gh, npm and docker with their state in ../remote. Call number $FAIL fails, "before" or "after" its effect. */
const STAND_INS = `
effect() {
  case "$*" in
    "gh release list"*) [ ! -e ../remote/draft ] || cat ../remote/draft ;;
    "gh release create"*--draft*) mkdir ../remote/files && echo true >../remote/draft ;;
    "gh release upload"*--clobber*) grep -q true ../remote/draft && cp "\${@:6}" ../remote/files ;;
    "gh release edit"*--draft=false) echo false >../remote/draft ;;
    "gh release download"*) cat ../remote/files/SHA256SUMS ;;
    "npm view"*) cat "../remote/\${3%@1.0.0}.tgz" ;;
    "npm publish"*) [ ! -e "../remote/$3" ] && sha1sum "$3" | cut -c-40 >"../remote/$3" ;;
    "docker manifest"*) [ -e ../remote/image ] ;;
    "docker push"*) echo "$3" >>../remote/image ;;
    "docker login"* | "docker tag"*) ;;
    *) false ;;
  esac
}
call() {
  echo >>../calls
  [ "$FAIL" != "before $(wc -l <../calls)" ] && effect "$@" && [ "$FAIL" != "after $(wc -l <../calls)" ]
}
gh() { call gh "$@"; }
npm() { call npm "$@"; }
docker() { call docker "$@"; }
`;

it("completes a release after a failure of any call, and replaces nothing published", { timeout: 120_000 }, () => {
  const cwd = mkdtempSync(`${tmpdir()}/trireme-workflow-`);
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const { jobs } = parse(WORKFLOW) as { jobs: Record<string, { steps: { name?: string; run: string }[] }> };
  const uploads = Object.values(jobs).flatMap(({ steps }) => steps.filter(({ name }) => name?.startsWith("Upload")));
  const env = { ...process.env, GITHUB_REF_NAME: "v1.0.0", GITHUB_REPOSITORY: "A/b" };
  const bash = (script: string) => spawnSync("bash", ["-ec", script], { cwd, env, encoding: "utf8" });
  const release = (fail = ""): boolean =>
    uploads.every(({ run }) => bash(`cd files; FAIL="${fail}"${STAND_INS}${run}`).status === 0);
  const published = (): string => bash("find remote -type f | sort | xargs sha256sum").stdout;
  bash("mkdir files package remote; echo sums >files/SHA256SUMS");
  for (const name of ["a", "b"])
    bash(`echo '{"name":"${name}"}' >package/package.json; tar -czf files/${name}.tgz package`);
  expect(release()).toBe(true);
  const complete = published();
  expect(complete).toMatch(/a\.tgz.*b\.tgz.*files\/SHA256SUMS.*image/s);
  for (let call = readFileSync(`${cwd}/calls`).length; call > 0; call--) {
    for (const fail of [`before ${call}`, `after ${call}`]) {
      bash("rm -r calls remote/*");
      release(fail);
      expect([release(), published()], fail).toEqual([true, complete]);
    }
  }
  bash("echo other >files/SHA256SUMS");
  expect([release(), published()]).toEqual([false, complete]);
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

it.each(PATHS)("%s names each action by its commit", (path) => {
  const text = readFileSync(join(ROOT, path), "utf8");
  expect(text.match(/uses: .*/g)!.filter((line) => !/@[0-9a-f]{40} # v/.test(line))).toEqual([]);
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
