import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { runProgram } from "@trireme/system";
import { importClassicStrtol } from "./glibc.ts";
import { type Architecture, type PinnedPackage, readLock } from "./lock.ts";

export interface FetchedRuntime {
  /** Has the programs, the text of each licence as `NAME.license`, and the pins as `pins.json`. */
  readonly folder: string;
  readonly packages: readonly (Pick<PinnedPackage, "name" | "version" | "license" | "sha256" | "needs"> & {
    readonly licenseText: string;
    readonly purl: string;
  })[];
}

/** Downloads, verifies and unpacks the pinned programs, unless that is done. Throws within a bounded time. */
export async function fetchRuntime(arch: Architecture): Promise<FetchedRuntime> {
  const folder = resolve(import.meta.dirname, `../../.tools/runtime-${arch}`);
  const pins = readLock()[arch];
  const stamp = `${folder}/pins.json`;
  if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== JSON.stringify(pins)) {
    mkdirSync(folder, { recursive: true });
    await Promise.all(pins.map((pin) => install(pin, folder)));
    writeFileSync(stamp, JSON.stringify(pins));
  }
  const packages = pins.map(({ name, version, license, sha256, needs }) => {
    const licenseText = readFileSync(`${folder}/${name}.license`, "utf8");
    const purl = `pkg:deb/debian/${name}@${encodeURIComponent(version)}?arch=${arch}`;
    return { name, version, license, licenseText, purl, sha256, needs };
  });
  return { folder, packages };
}

async function install(pin: PinnedPackage, folder: string): Promise<void> {
  const url = pin.source.replace(/^debian:/, "http://deb.debian.org/debian/");
  const bytes = Buffer.from(await (await fetch(url, { signal: AbortSignal.timeout(60_000) })).arrayBuffer());
  if (createHash("sha256").update(bytes).digest("hex") !== pin.sha256) throw new Error(`${url}: wrong SHA-256`);
  const work = mkdtempSync(`${folder}.`);
  try {
    writeFileSync(`${work}/package`, bytes);
    await runProgram(["dpkg-deb", "-x", `${work}/package`, work]);
    for (const file of pin.files) {
      const program = readFileSync(`${work}/${file}`);
      importClassicStrtol(program);
      writeFileSync(`${work}/${file}`, program);
      renameSync(`${work}/${file}`, `${folder}/${basename(file)}`);
    }
    renameSync(`${work}/${pin.licenseFile}`, `${folder}/${pin.name}.license`);
  } finally {
    rmSync(work, { recursive: true });
  }
}

if (import.meta.main) await fetchRuntime(process.arch === "x64" ? "amd64" : "arm64");
