// The pinned runtime as a part of a release.
import { readFileSync, statSync } from "node:fs";
import { runtimeFiles } from "@trireme/machine";
import { checkEscapes } from "../../services/cli/src/shared/doctor/escapes.ts";
import type { FetchedRuntime } from "../runtime/fetch.ts";
import type { Component } from "./materials.ts";
import { type FileEntry, fileEntry } from "./pack.ts";

/** The oldest glibc that a release supports: that of RHEL 9. */
export const GLIBC = "2.34";

export interface Runtime {
  /** Their paths are relative to the runtime's folder. */
  readonly files: readonly FileEntry[];
  readonly components: readonly Component[];
}

/** Reads the files of a runtime. Throws if `tri doctor` would warn of an escape in it. */
export function readRuntime({ folder, packages }: FetchedRuntime): Runtime {
  const escapes = packages.flatMap(({ name, version }) => checkEscapes(name, version)).map(({ message }) => message);
  if (escapes.length > 0) throw new Error(`${escapes.join("\n")}\nfix: pin a newer version with ./tri dev runtime`);
  const files = runtimeFiles(folder).map((name) => {
    const path = `${folder}/${name}`;
    return fileEntry(name, readFileSync(path), statSync(path).mode & 0o100 ? 0o755 : 0o644);
  });
  return { files, components: packages.map(packageComponent) };
}

export function packageComponent({ licenseText, sha256, ...identity }: FetchedRuntime["packages"][number]): Component {
  return { type: "application", ...identity, hash: { alg: "SHA-256", content: sha256 }, notice: licenseText };
}
