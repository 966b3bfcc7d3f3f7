import { existsSync } from "node:fs";
import { join } from "node:path";
import { tryProgramSync } from "@trireme/system";
import { repoRoot } from "../shared/host/programs.ts";
import { TARGETS, type TargetName, isStale } from "./targets.ts";

const BUILDER = "services/cli/src/checkout/build.ts";

/**
 * Whether commands install and build what they need. A release has no sources. The systemd units of a checkout set
 * TRIREME_NO_BUILD, so that a reboot is never an upgrade and needs no network.
 */
export function maySetUp(): boolean {
  return !process.env.TRIREME_NO_BUILD && existsSync(join(repoRoot(), BUILDER));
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

/** Builds a target again if it is stale, unless the checkout has never needed it. */
export function renewBuilt(name: TargetName): void {
  if (existsSync(join(repoRoot(), TARGETS[name].output))) ensureBuilt(name);
}
