import { execFileSync } from "node:child_process";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from "node:fs";

import { basename, join } from "node:path";
import { type Dependencies, parseDepends } from "./debian-closure.ts";
import { isIncluded, mergedPath } from "./debian-files.ts";
import type { TarEntry } from "./tar.ts";

/** A .deb file name, such as `nginx_1.22.1-9_amd64.deb`. */
export type DebFile = string;

/**
 * Debian archive client. Uses the host's apt sources but keeps its own package lists, status file and downloads, so it
 * does not require root.
 */
export interface DebianArchive {
  /** Returns the transitive dependencies of the packages. */
  dependencies(packages: readonly string[]): Dependencies;
  /** Returns the .deb file name for the latest version of each package. */
  files(packages: readonly string[]): Map<string, DebFile>;
  /** Downloads missing files. apt verifies their hashes. */
  fetch(packages: readonly string[], files: ReadonlyMap<string, DebFile>): void;
  /** Unpacks a downloaded package and returns the files to include in the image. Omits directories. */
  unpack(file: DebFile, drop: readonly string[]): TarEntry[];
}

/** Timeout for `apt-get update` and `apt-get download`, which normally take a few seconds. */
const APT_MS = 300_000;
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

/**
 * Opens the archive with its state in `dir`. Package lists are downloaded once, and again after {@link refreshLists}.
 * `arch` is Debian's name of an architecture, by default the host's.
 */
export function openDebianArchive(dir: string, log: (text: string) => void, arch?: string): DebianArchive {
  for (const program of ["/usr/bin/apt-get", "/usr/bin/dpkg-deb"]) {
    if (!existsSync(program)) {
      throw new Error(`${program} not found: images with Debian packages can only be built on Debian`);
    }
  }
  const debs = join(dir, "debs");
  const lists = join(dir, "lists");
  for (const folder of [debs, join(lists, "partial"), join(dir, "cache/archives/partial")]) {
    mkdirSync(folder, { recursive: true });
  }
  writeFileSync(join(dir, "status"), "");
  const options = [
    "APT::Sandbox::User=root",
    "APT::Install-Recommends=false",
    "Acquire::Languages=none",
    "Acquire::Retries=3",
    ...(arch === undefined ? [] : [`APT::Architecture=${arch}`, `APT::Architectures=${arch}`]),
    `Dir::State=${dir}`,
    `Dir::State::Lists=${lists}`,
    `Dir::State::status=${join(dir, "status")}`,
    `Dir::Cache=${join(dir, "cache")}`,
    // Debian's container images disable this cache. Each command would then parse all package lists.
    "Dir::Cache::pkgcache=pkgcache.bin",
  ].flatMap((option) => ["-o", option]);
  // `cwd` must not default to the download directory, because apt-get skips files that already exist in `cwd`.
  const apt = (program: "apt-get" | "apt-cache", args: readonly string[], cwd = dir): string =>
    execFileSync(program, ["-q", ...options, ...args], {
      cwd,
      encoding: "utf8",
      env: { ...process.env, LC_ALL: "C" },
      maxBuffer: MAX_OUTPUT_BYTES,
      stdio: ["ignore", "pipe", "pipe"],
      timeout: APT_MS,
    });
  if (!readdirSync(lists).some((name) => name.endsWith("Packages") || name.includes("_Packages"))) {
    log("downloading Debian package lists");
    apt("apt-get", ["update"]);
  }
  const files = (packages: readonly string[]): Map<string, DebFile> => {
    const out = new Map<string, DebFile>();
    for (const line of apt("apt-get", ["download", "--print-uris", ...packages]).split("\n")) {
      const file = /^'\S+' (\S+\.deb) /.exec(line)?.[1];
      if (file !== undefined) out.set(file.slice(0, file.indexOf("_")), file);
    }
    return out;
  };
  return {
    dependencies: (packages) => parseDepends(apt("apt-cache", ["depends", "--recurse", "--important", ...packages])),
    files,
    fetch(packages, known) {
      const missing = packages.filter((name) => !existsSync(join(debs, known.get(name) ?? name)));
      if (missing.length === 0) return;
      log(`downloading ${missing.length} Debian packages`);
      apt("apt-get", ["download", ...missing], debs);
    },
    unpack(file, drop) {
      const into = mkdtempSync(join(dir, "unpack-"));
      try {
        execFileSync("dpkg-deb", ["-x", join(debs, file), into], { timeout: APT_MS });
        return readTree(into, "", drop);
      } finally {
        rmSync(into, { recursive: true });
      }
    },
  };
}

/** Returns one program of a package, without installing it. `dir` is that of {@link openDebianArchive}. */
export function downloadProgram(dir: string, name: string, program: string): Buffer {
  try {
    const archive = openDebianArchive(dir, (text) => process.stderr.write(`  ${text} (${name})\n`));
    const files = archive.files([name]);
    archive.fetch([name], files);
    const entry = archive.unpack(files.get(name)!, []).find(({ path }) => path.endsWith(`bin/${program}`));
    if (entry?.type !== "file") throw new Error(`${files.get(name)} contains no ${program}`);
    return Buffer.from(entry.content);
  } catch (thrown) {
    // The lists may name a version that Debian no longer serves.
    refreshLists(dir);
    throw thrown;
  }
}

/** Deletes the package lists, so that the next use of `dir` downloads them again. */
export function refreshLists(dir: string): void {
  rmSync(join(dir, "lists"), { recursive: true, force: true });
}

/** Deletes downloaded packages that are not in `keep`. */
export function pruneDownloads(dir: string, keep: ReadonlySet<DebFile>): void {
  for (const file of readdirSync(join(dir, "debs"))) {
    if (!keep.has(basename(file))) rmSync(join(dir, "debs", file), { force: true });
  }
}

function readTree(root: string, path: string, drop: readonly string[]): TarEntry[] {
  return readdirSync(join(root, path))
    .toSorted()
    .flatMap((name): TarEntry[] => {
      const from = path === "" ? name : `${path}/${name}`;
      const to = mergedPath(from);
      const stat = lstatSync(join(root, from));
      if (stat.isDirectory()) return readTree(root, from, drop);
      if (!isIncluded(to, drop)) return [];
      if (stat.isSymbolicLink()) return [{ type: "symlink", path: to, target: readlinkSync(join(root, from)) }];
      return [{ type: "file", path: to, content: readFileSync(join(root, from)), mode: stat.mode & 0o777 }];
    });
}
