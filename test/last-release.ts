import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "..");

export interface Release {
  readonly version: string;
  readonly commit: string;
}

/**
 * Returns the release that upgrade tests start from: the newest one in CHANGELOG.md that names its commit. A release
 * does so only after its own tests. Until there is one, the tests start from this build.
 */
export function lastRelease(): Release | undefined {
  const sections = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8").split(/^## (?=\d)/m);
  for (const section of sections.slice(1)) {
    const version = /^\S+/.exec(section)![0];
    const commit = /that\s+of\s+commit\s+([0-9a-f]{8,40})\b/.exec(section)?.[1];
    if (commit !== undefined) return { version, commit };
  }
  return undefined;
}

/** Extracts the sources of a release into an existing folder. Throws if the repository lacks its commit. */
export function extractRelease({ version, commit }: Release, dir: string): void {
  if (spawnSync("git", ["cat-file", "-e", commit], { cwd: ROOT }).status !== 0) {
    throw new Error(`commit ${commit} of release ${version} is missing: use a full clone, or git fetch --unshallow`);
  }
  const archive = execFileSync("git", ["archive", commit], { cwd: ROOT, maxBuffer: 256 * 1024 * 1024 });
  execFileSync("tar", ["-x", "-C", dir], { input: archive });
}

/**
 * Returns the checkout that the upgrade of a cluster starts from. That is `dir` with the commit `TRIREME_UPGRADE_FROM` or
 * the last release, or else this checkout.
 */
export function checkoutToUpgrade(dir: string): string {
  const commit = process.env["TRIREME_UPGRADE_FROM"];
  const release = commit ? { version: commit, commit } : lastRelease();
  if (release === undefined) return ROOT;
  mkdirSync(dir, { recursive: true });
  extractRelease(release, dir);
  return dir;
}
