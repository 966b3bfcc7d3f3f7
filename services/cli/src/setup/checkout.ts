// Runs from source before every command of a checkout, so it imports as little as possible.
import { existsSync, lstatSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { tryProgramSync } from "@trireme/system";
import { repoRoot } from "../machine/programs.ts";

/** Something that a checkout builds. Paths are relative to the checkout. */
interface Target {
  readonly title: string;
  readonly sources: readonly string[];
  readonly output: string;
  /** The arguments of Node. */
  readonly script: readonly string[];
}

const DESCRIPTIONS = "libs/api-machinery/src/openapi/gen";

export const TARGETS = {
  generated: {
    title: "code from proto/",
    sources: ["proto", "libs/proto/plugins", "buf.yaml", "buf.gen.yaml"],
    output: "libs/proto/src/gen",
    script: ["node_modules/@bufbuild/buf/bin/buf", "generate"],
  },
  descriptions: {
    title: "field descriptions",
    sources: ["deploy/bundles/kubernetes-definitions.ts", "package-lock.json"],
    output: DESCRIPTIONS,
    script: ["deploy/bundles/kubernetes-definitions.ts", DESCRIPTIONS],
  },
  bundles: {
    title: "bundles",
    sources: ["libs", "services", "deploy/bundles", "deploy/images", "package-lock.json", "node_modules/.tri-stamp"],
    output: ".build/cli.mjs",
    script: ["deploy/bundles/build.ts", ".build"],
  },
  images: {
    title: "images",
    sources: ["deploy/images"],
    output: ".build/images",
    script: ["deploy/images/build.ts", ".build/images"],
  },
} satisfies Record<string, Target>;

export type TargetName = keyof typeof TARGETS;

const BUILDER = "services/cli/src/setup/build.ts";

/**
 * Whether commands install and build what they need. A release has no sources. The systemd units of a checkout set
 * TRIREME_NO_BUILD, so that a reboot is never an upgrade and needs no network.
 */
export function maySetUp(): boolean {
  return !process.env.TRIREME_NO_BUILD && existsSync(join(repoRoot(), BUILDER));
}

/** Returns the file whose time is the start of a target's last successful build. */
export function stampFile(name: TargetName): string {
  return join(repoRoot(), ".build", `${name}.stamp`);
}

export function isStale(name: TargetName): boolean {
  const { output, sources } = TARGETS[name];
  const builtMs = lstatSync(stampFile(name), { throwIfNoEntry: false })?.mtimeMs;
  if (builtMs === undefined || !existsSync(join(repoRoot(), output))) return true;
  return sources.some((source) => hasChanged(join(repoRoot(), source), builtMs));
}

/** Whether a file, or anything in a folder, is newer than `sinceMs`. A deletion changes the folder's time. */
function hasChanged(path: string, sinceMs: number): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return false;
  if (stats.mtimeMs > sinceMs) return true;
  const names = stats.isDirectory() ? readdirSync(path) : [];
  return names.some((name) => name !== "node_modules" && hasChanged(`${path}/${name}`, sinceMs));
}

/** Builds the targets that are stale, in order. If that fails, it exits after the builder has printed the error. */
export function ensureBuilt(...names: TargetName[]): void {
  if (!maySetUp() || !names.some(isStale)) return;
  const builder = [process.execPath, join(repoRoot(), BUILDER), ...names];
  const options = { stdio: ["ignore", 2, 2] satisfies ("ignore" | number)[] };
  // The script `tri` holds the same lock during `npm ci`. macOS has no flock.
  const locked = tryProgramSync(["flock", repoRoot(), ...builder], options);
  const { code } = locked.error === undefined ? locked : tryProgramSync(builder, options);
  if (code !== 0) process.exit(1);
}
