import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { extractRelease, lastRelease } from "../last-release.ts";
import { BUNDLES } from "./member.ts";

const ROOT = resolve(BUNDLES, "..");

/**
 * Builds the store of the last release, with the current third-party packages. Throws if its commit is missing. Without
 * a release, returns this build.
 */
export function olderRelease(): { readonly bundles: string; readonly name: string } {
  const release = lastRelease();
  if (release === undefined) return { bundles: BUNDLES, name: "this build" };
  const bundles = join(BUNDLES, "older", release.commit);
  const name = `release ${release.version}`;
  if (existsSync(join(bundles, "state-store.mjs"))) return { bundles, name };
  const source = `${bundles}.source`;
  rmSync(source, { recursive: true, force: true });
  mkdirSync(source, { recursive: true });
  extractRelease(release, source);
  linkPackages(source);
  const node = (script: string, ...args: string[]): void => {
    execFileSync(process.execPath, [join(ROOT, "node_modules", script), ...args], { cwd: source, stdio: "pipe" });
  };
  node("@bufbuild/buf/bin/buf", "generate");
  const banner =
    'import{createRequire as __createRequire}from"node:module";const require=__createRequire(import.meta.url);';
  const options = ["--bundle", "--platform=node", "--format=esm", "--target=node26", "--log-level=warning"];
  const out = [`--outfile=${bundles}.new/state-store.mjs`, `--banner:js=${banner}`];
  node("esbuild/bin/esbuild", "services/state-store/src/main.ts", ...options, ...out);
  renameSync(`${bundles}.new`, bundles);
  rmSync(source, { recursive: true });
  return { bundles, name };
}

function linkPackages(source: string): void {
  const from = join(ROOT, "node_modules");
  const to = join(source, "node_modules");
  mkdirSync(join(to, "@trireme"), { recursive: true });
  for (const name of readdirSync(from)) if (name !== "@trireme") symlinkSync(join(from, name), join(to, name));
  for (const kind of ["libs", "services"]) {
    for (const name of readdirSync(join(source, kind))) {
      symlinkSync(join(source, kind, name), join(to, "@trireme", name));
    }
  }
}
