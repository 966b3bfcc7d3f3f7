// Reads the inputs of a release from the checkout.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type NpmPin, readLock } from "../runtime/lock.ts";
import { downloadPin, npmPin } from "../runtime/sources.ts";
import { type FileEntry, fileEntry } from "./pack.ts";

export const ROOT = join(import.meta.dirname, "../..");
export const CACHE = join(ROOT, ".tools/release");

export const readText = (path: string): string => readFileSync(join(ROOT, path), "utf8");

/** Returns the commit, with the suffix `-dirty` if files differ from it, and its time in seconds. */
export function readCommit(): { readonly commit: string; readonly time: number } {
  const git = (...args: string[]): string => execFileSync("git", args, { cwd: ROOT, encoding: "utf8" }).trim();
  const [commit, time] = git("log", "-1", "--format=%H %ct").split(" ");
  const isDirty = git("status", "--porcelain", "--untracked-files=no") !== "";
  return { commit: `${commit}${isDirty ? "-dirty" : ""}`, time: Number(process.env.SOURCE_DATE_EPOCH ?? time) };
}

/** The source files of each output of the latest build. `.build` also contains files of earlier builds. */
export const INPUTS = JSON.parse(readText(".build/inputs.json")) as Readonly<Record<string, readonly string[]>>;

/** Reads a bundle. In a checkout, messages name the command `./tri`; a release has `tri` on PATH. */
export function readBundle(path: string): FileEntry {
  // Fonts are binary, and the names of the web interface's assets contain the hash of their content.
  if (path.startsWith(".build/ui/")) return fileEntry(path, readFileSync(join(ROOT, path)));
  return fileEntry(path, readText(path).replaceAll(/(?<![./])\.\/tri(?![\w./-])/g, "tri"));
}

/** Runs the built command line. The environment is empty, because the defaults in help texts depend on it. */
export function runCli(...args: string[]): string {
  const options = { cwd: "/", env: { TRIREME_ROOT: ROOT }, encoding: "utf8" } as const;
  return execFileSync(process.execPath, [join(ROOT, ".build/cli.mjs"), ...args], options);
}

export interface NodePackage extends NpmPin {
  readonly binary: Buffer;
  readonly license: string;
}

/** Returns Node for `arch`, a value of `process.arch`. The first call downloads it and verifies the pinned checksum. */
export async function readNode(arch: string): Promise<NodePackage> {
  const pin = Object.values(readLock().npmPackages).find(({ name }) => name === `node-linux-${arch}`)!;
  const dir = join(CACHE, `${pin.name}-${pin.version}`);
  if (!existsSync(dir)) await downloadNode(pin, dir);
  return { ...pin, binary: readFileSync(`${dir}/bin/node`), license: readFileSync(`${dir}/LICENSE`, "utf8") };
}

async function downloadNode(pin: NpmPin, dir: string): Promise<void> {
  process.stderr.write(`  downloading ${pin.name} ${pin.version}\n`);
  mkdirSync(CACHE, { recursive: true });
  const cwd = mkdtempSync(`${dir}.`);
  try {
    const file = `${cwd}/node.tgz`;
    await downloadPin(npmPin(pin), file);
    execFileSync("tar", ["-xzf", file, "--no-same-owner", "package/bin/node", "package/LICENSE"], { cwd });
    // Another build may have been faster.
    if (!existsSync(dir)) renameSync(`${cwd}/package`, dir);
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
