/**
 * Fails if proto/trireme breaks the last release in a way that breaks.ts does not list. The release's protos are
 * committed as a buf image, since a clone may lack its history. With UPDATE=1, it builds that image from the history.
 * Until there is a release, it builds the image from this checkout.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, globSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { extractRelease, lastRelease } from "../last-release.ts";
import { ROOT } from "../runner/files.ts";
import { type Finding, INTENDED, compareBreaks } from "./breaks.ts";

const BUF = join(ROOT, "node_modules/@bufbuild/buf/bin/buf");

/** The exit code of buf if it has findings. */
const HAS_FINDINGS = 100;

const release = lastRelease();
const image = join(import.meta.dirname, `${release?.commit ?? "unreleased"}.binpb`);

if (process.env["UPDATE"] === "1") {
  const dir = mkdtempSync(join(tmpdir(), "trireme-protos-"));
  if (release) extractRelease(release, dir);
  for (const old of globSync(join(import.meta.dirname, "*.binpb"))) rmSync(old);
  const build = ["build", "--path", "proto/trireme", "--exclude-source-info", "--output", image];
  execFileSync(process.execPath, [BUF, ...build], { cwd: release ? dir : ROOT });
  rmSync(dir, { recursive: true });
}
if (!existsSync(image)) throw new Error(`${image} is missing: run UPDATE=1 node test/protos/main.ts`);

const breaking = ["breaking", "--against", image, "--error-format", "json"];
const { status, stdout, stderr } = spawnSync(process.execPath, [BUF, ...breaking], { cwd: ROOT, encoding: "utf8" });
if (status !== 0 && status !== HAS_FINDINGS) throw new Error(`buf breaking failed: ${stderr}`);
const findings = stdout.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line) as Finding]));
const problems = compareBreaks(findings, Object.values(INTENDED).flat());
if (problems.length > 0) {
  console.error(`test/protos/breaks.ts does not list these breaks:\n${problems.join("\n")}`);
  process.exitCode = 1;
}
