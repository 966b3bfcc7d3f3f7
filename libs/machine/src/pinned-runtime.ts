/** Finds the runtime that deploy/runtime/lock.json pins: containerd, runc, the CNI plugins and nats-server. */
import { existsSync } from "node:fs";

/** Returns where a release has the pinned runtime, and where a checkout has it. */
export function runtimeFolders(): [release: string, checkout: string] {
  const root =
    process.env["TRIREME_ROOT"] ?? import.meta.dirname.replace(/\/(\.build(\/cli)?|libs\/machine\/src)$/, "");
  return [`${root}/runtime`, `${root}/.tools/runtime-${process.arch === "x64" ? "amd64" : process.arch}`];
}

/** Returns the folder of the pinned runtime, or undefined if the system's programs are in use. */
export function pinnedRuntime(): string | undefined {
  if (process.env["TRIREME_RUNTIME"] === "system" || process.platform !== "linux") return undefined;
  return runtimeFolders().find((folder) => existsSync(`${folder}/pins.json`));
}
