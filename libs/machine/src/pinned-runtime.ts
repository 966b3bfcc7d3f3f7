/** Chooses between the system's containerd, runc, restic and other programs, and those of deploy/runtime/lock.json. */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { TriremeError } from "@trireme/base";
import { writeChanged } from "@trireme/pki";

/**
 * The parts of the pinned runtime, each with the file that lists its pins once it is complete. They share a folder. A
 * checkout downloads `backup`, which has restic and rclone, only when it needs them.
 */
export const RUNTIME_PARTS = { core: "pins.json", backup: "backup-pins.json" } as const;
export type RuntimePart = keyof typeof RUNTIME_PARTS;

/** Returns where a release has the pinned runtime, and where a checkout has it. */
export function runtimeFolders(): [release: string, checkout: string] {
  const root =
    process.env["TRIREME_ROOT"] ?? import.meta.dirname.replace(/\/(\.build(\/cli)?|libs\/machine\/src)$/, "");
  return [`${root}/runtime`, `${root}/.tools/runtime-${process.arch.replace("x64", "amd64")}`];
}

/** Returns the value of TRIREME_RUNTIME. Throws BadRequest if it is invalid. */
export function runtimeSetting(): "pinned" | "system" | undefined {
  const value = process.env["TRIREME_RUNTIME"] || undefined;
  if (value === undefined || value === "pinned" || value === "system") return value;
  throw new TriremeError("BadRequest", `TRIREME_RUNTIME must be pinned or system, got "${value}"`);
}

/** Returns the folder of the pinned runtime, or undefined if the system's programs are in use. */
export function pinnedRuntime(): string | undefined {
  if (process.env["TRIREME_RUNTIME"] === "system" || process.platform !== "linux") return undefined;
  return runtimeFolders().find((folder) => existsSync(`${folder}/${RUNTIME_PARTS.core}`));
}

/** Returns the relative paths of the files in a runtime's folder, sorted. */
export function runtimeFiles(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(folder, join(parentPath, name)))
    .toSorted();
}

const markerOf = (dir: string): string => `${dir}/system-runtime`;

/** Records TRIREME_RUNTIME in the directory of a machine or a local cluster, so that later commands need not set it. */
export function recordRuntime(dir: string): void {
  if (runtimeSetting() === "system") writeChanged(markerOf(dir), "");
  else if (runtimeSetting() === "pinned") rmSync(markerOf(dir), { force: true });
}

/** Whether {@link recordRuntime} has recorded the system's runtime. */
export function keepsSystemRuntime(dir: string): boolean {
  return existsSync(markerOf(dir));
}
