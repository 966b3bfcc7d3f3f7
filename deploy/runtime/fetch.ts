/** Provides the pinned runtime in a folder. `node fetch.ts [ARCH]` does so, and prints why it has failed. */
import { hash } from "node:crypto";
// oxlint-disable-next-line no-restricted-imports -- moves synced files; `replaceFile` renames a file that is still open
import { existsSync, mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { errorFrom } from "@trireme/base";
import { runtimeFiles } from "@trireme/machine";
import { replaceFile, runProgram, syncDirectory, tryProgramSync } from "@trireme/system";
import { debianMirror, download } from "./download.ts";
import { importClassicStrtol } from "./glibc.ts";
import { type Architecture, type PinnedPackage, installedPath, readLock } from "./lock.ts";

export interface FetchedRuntime {
  /** Has the programs, the text of each licence as `NAME.license`, and `pins.json`, which marks it as complete. */
  readonly folder: string;
  readonly packages: readonly (Pick<PinnedPackage, "name" | "version" | "license" | "sha256"> & {
    readonly licenseText: string;
    readonly purl: string;
  })[];
}

export interface InstallOptions {
  /** Defaults to {@link debianMirror}. */
  readonly mirror?: string;
  /** The period in which a download must make progress. */
  readonly periodMs?: number;
  /** Whether the programs are for this machine. They are then rejected unless they run. */
  readonly isNative?: boolean;
}

const PINS = "pins.json";
const PROGRAM_TIMEOUT_MS = 300_000;
const NATIVE = process.platform === "linux" ? process.arch.replace("x64", "amd64") : undefined;

/** The Apache licence requires a notice of changes. */
const PATCH_NOTICE = "\nChanged by Trireme: the program imports strtol in place of __isoc23_strtol.\n";

/** Downloads, verifies and unpacks the pinned programs, unless that is done. Throws within a bounded time. */
export async function fetchRuntime(arch: Architecture): Promise<FetchedRuntime> {
  const folder = resolve(import.meta.dirname, `../../.tools/runtime-${arch}`);
  const pins = readLock()[arch];
  await installPins(pins, folder, { isNative: arch === NATIVE });
  const packages = pins.map((pin) => describePin(pin, arch, readFileSync(`${folder}/${pin.name}.license`, "utf8")));
  return { folder, packages };
}

/** Returns the entry of a package in the bill of materials. */
export function describePin(pin: PinnedPackage, arch: string, licenseText: string): FetchedRuntime["packages"][number] {
  const { name, version, license, sha256, source } = pin;
  const release = `${name}@${encodeURIComponent(version)}`;
  const purl = source.startsWith("debian:")
    ? `pkg:deb/debian/${release}?arch=${arch}`
    : `pkg:generic/${release}?download_url=${encodeURIComponent(source)}`;
  return { name, version, license, licenseText, purl, sha256 };
}

/**
 * Makes a folder hold the files of all pins, or leaves it as it is. Files are replaced in place, as by apt, because
 * running shims look up runc again for each operation. Concurrent calls are safe.
 */
export async function installPins(
  pins: readonly PinnedPackage[],
  folder: string,
  { mirror, periodMs, isNative = false }: InstallOptions = {},
): Promise<void> {
  const stamp = JSON.stringify(pins);
  if (existsSync(`${folder}/${PINS}`) && readFileSync(`${folder}/${PINS}`, "utf8") === stamp) return;
  const work = createWorkFolder(folder);
  const staged = `${work}/staged`;
  const unpacking: Promise<unknown>[] = [];
  try {
    mkdirSync(staged);
    mirror ??= debianMirror();
    // One download at a time, so that each has the whole bandwidth. Unpacking runs beside the next one.
    for (const pin of pins) {
      const dir = `${work}/${pin.name}`;
      mkdirSync(dir);
      const bytes = await download(pin.source.replace(/^debian:/, mirror), `${dir}.download`, periodMs);
      if (hash("sha256", bytes) !== pin.sha256)
        throw new Error(`${basename(pin.source)} does not have the pinned SHA-256`);
      const unpacked = stage(pin, bytes, dir, staged);
      unpacking.push(unpacked);
      unpacked.catch(() => undefined); // Awaited below.
    }
    await Promise.all(unpacking);
    if (isNative) for (const pin of pins) checkRuns(`${staged}/${installedPath(pin, pin.files[0]!)}`);
    const names = runtimeFiles(staged);
    const folders = new Set(names.map((name) => dirname(`${folder}/${name}`)));
    for (const path of folders) mkdirSync(path, { recursive: true });
    for (const name of names) renameSync(`${staged}/${name}`, `${folder}/${name}`);
    // A name with a leading dot is a temporary file of a concurrent call.
    const obsolete = runtimeFiles(folder).filter((name) => ![...names, PINS].includes(name) && !name.startsWith("."));
    for (const name of obsolete) rmSync(`${folder}/${name}`, { force: true });
    for (const path of folders) await syncDirectory(path);
    await replaceFile(`${folder}/${PINS}`, stamp, { mode: 0o644 });
  } finally {
    await Promise.allSettled(unpacking);
    rmSync(work, { recursive: true });
  }
}

/** Creates `FOLDER.PID`, and removes the work folders of processes that were killed. */
function createWorkFolder(folder: string): string {
  const parent = dirname(folder);
  mkdirSync(parent, { recursive: true });
  for (const name of readdirSync(parent)) {
    const pid = name.startsWith(`${basename(folder)}.`) ? /\.(\d+)$/.exec(name)?.[1] : undefined;
    const isStale = pid !== undefined && (pid === `${process.pid}` || !existsSync(`/proc/${pid}`));
    if (isStale) rmSync(`${parent}/${name}`, { recursive: true, force: true });
  }
  mkdirSync(`${folder}.${process.pid}`);
  return `${folder}.${process.pid}`;
}

/** Unpacks a download in `dir`, and writes its programs and its licence to `staged`. */
async function stage(pin: PinnedPackage, bytes: Buffer, dir: string, staged: string): Promise<void> {
  await unpack(pin, bytes, dir);
  mkdirSync(`${staged}/${pin.subfolder ?? ""}`, { recursive: true });
  for (const file of pin.files) {
    const program = readFileSync(`${dir}/${file}`);
    if (pin.patch === "classic-strtol") importClassicStrtol(program);
    await replaceFile(`${staged}/${installedPath(pin, file)}`, program, { mode: 0o755, sync: "file" });
  }
  const text =
    pin.licenseFile === undefined
      ? `SPDX-License-Identifier: ${pin.license}\n`
      : readFileSync(`${dir}/${pin.licenseFile}`, "utf8");
  await replaceFile(`${staged}/${pin.name}.license`, text + (pin.patch ? PATCH_NOTICE : ""), { mode: 0o644 });
}

/** Unpacks `bytes`, which the file `DIR.download` also holds, into the existing folder `dir`. */
export async function unpack({ source, files }: PinnedPackage, bytes: Buffer, dir: string): Promise<void> {
  const archive = `${dir}.download`;
  const options = { timeout: PROGRAM_TIMEOUT_MS };
  if (!/\.(deb|tgz|tar\.\w+)$/.test(source)) return writeFileSync(`${dir}/${files[0]}`, bytes);
  if (source.endsWith(".deb")) {
    // A minimal Debian has no xz, and other systems have no dpkg.
    if (existsSync("/usr/bin/dpkg-deb")) return void (await runProgram(["dpkg-deb", "-x", archive, dir], options));
    writeFileSync(archive, dataOfDeb(bytes));
  }
  await runProgram(["tar", "-xf", archive, "-C", dir, "--no-same-owner"], options);
}

/** Returns the compressed tar archive with the files of a Debian package. See deb(5). */
export function dataOfDeb(deb: Buffer, at = 8): Buffer {
  const size = Number.parseInt(deb.toString("latin1", at + 48, at + 58));
  if (Number.isNaN(size)) throw new Error("the package has no data.tar");
  if (deb.toString("latin1", at, at + 8) === "data.tar") return deb.subarray(at + 60, at + 60 + size);
  return dataOfDeb(deb, at + 60 + size + (size % 2));
}

/** Throws if a program does not start, for example because glibc is too old. */
function checkRuns(path: string): void {
  const { code, stderr } = tryProgramSync([path, "--version"], { timeout: PROGRAM_TIMEOUT_MS });
  if (code !== 0) throw new Error(`${basename(path)} does not run on this machine: ${stderr.split("\n")[0]}`);
}

if (import.meta.main) {
  await fetchRuntime((process.argv[2] ?? NATIVE) as Architecture).catch((thrown: unknown) => {
    console.error(errorFrom(thrown).message);
    process.exitCode = 1;
  });
}
