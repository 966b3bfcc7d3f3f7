// The pinned runtime as a part of a release.
import { readFileSync } from "node:fs";
import { RUNTIME_PARTS, type RuntimePart } from "@trireme/machine";
import { checkEscapes } from "../../services/cli/src/shared/doctor/escapes.ts";
import {
  type DescribedPackage,
  describePin,
  filesOf,
  installPins,
  isInstalled,
  runtimeFolder,
} from "../runtime/fetch.ts";
import type { Architecture, PinnedPackage } from "../runtime/lock.ts";
import { CACHE } from "./checkout.ts";
import type { Component } from "./materials.ts";
import { type FileEntry, fileEntry } from "./pack.ts";

/** The oldest glibc that a release supports: that of RHEL 9. */
export const GLIBC = "2.34";

export interface Runtime {
  /** Their paths are relative to the runtime's folder. */
  readonly files: readonly FileEntry[];
  readonly components: readonly Component[];
}

/** Returns a part of the runtime. Runs none of its programs. Throws if `tri doctor` would warn of an escape in it. */
export async function readRuntime(
  pins: readonly PinnedPackage[],
  arch: Architecture,
  part: RuntimePart,
): Promise<Runtime> {
  const escapes = pins.flatMap(({ name, version }) => checkEscapes(name, version)).map(({ message }) => message);
  if (escapes.length > 0) throw new Error(`${escapes.join("\n")}\nfix: pin a newer version with ./tri dev runtime`);
  // The checkout's own folder may get only programs that have run on this machine.
  const folder = isInstalled(pins, runtimeFolder(arch), part) ? runtimeFolder(arch) : `${CACHE}/runtime-${arch}`;
  await installPins(pins, folder, { part });
  const read = (name: string): Buffer => readFileSync(`${folder}/${name}`);
  const names = [RUNTIME_PARTS[part], ...pins.flatMap(filesOf)];
  return {
    files: names.map((name) => fileEntry(name, read(name), /\.(?:json|license)$/.test(name) ? 0o644 : 0o755)),
    components: pins.map((pin) => packageComponent(describePin(pin, arch, read(`${pin.name}.license`).toString()))),
  };
}

export function packageComponent({ licenseText, sha256, ...identity }: DescribedPackage): Component {
  return { type: "application", ...identity, hash: { alg: "SHA-256", content: sha256 }, notice: licenseText };
}
