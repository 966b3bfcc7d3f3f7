// The three forms of a release: archive, .deb and npm package.
import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import type { TarEntry } from "../images/tar.ts";
import { CACHE, readText } from "./checkout.ts";
import { type FileEntry, below, fileEntry, packAr, packTarGz, withFolders } from "./pack.ts";
import { GLIBC } from "./runtime.ts";
import { rpmPackage } from "../../services/cli/src/shared/doctor/programs.ts";
import {
  PACKAGES,
  type ProgramName,
  debianPackages,
  distributionPrograms,
} from "../../services/cli/src/checkout/packages.ts";

export const DESCRIPTION = "A container orchestrator with the Kubernetes API";

/** Packages that provide the same programs. */
const ALTERNATIVES: Readonly<Record<string, string>> = { "busybox-static": "busybox | iputils-arping" };
/** Node links libatomic, which a minimal system lacks. */
const REQUIRED: readonly ProgramName[] = [...distributionPrograms(true), "libatomic.so.1"];
/** For the network of a local cluster, for backups, and to return free memory. RHEL has jemalloc only in EPEL. */
const RECOMMENDED: readonly ProgramName[] = ["slirp4netns", "rsync", "libjemalloc.so.2"];
/** The libraries that Node and the runtime link, and that each system with systemd has. */
const LIBRARIES = [`libc6 (>= ${GLIBC})`, "libgcc-s1", "libseccomp2", "libstdc++6"];
/** The programs whose Debian packages start a service. */
const SERVICES: readonly ProgramName[] = ["haproxy"];

export interface Build {
  readonly version: string;
  readonly commit: string;
  /** The time of all files, in seconds. */
  readonly time: number;
}

/** Reads a shell script of this folder and fills in its placeholders. `checksums` has the format of SHA256SUMS. */
export function renderScript(path: string, build: Build, checksums = ""): string {
  const entry = (name: ProgramName): string =>
    `${PACKAGES[name]}:${rpmPackage(PACKAGES[name])}:${name === "busybox" ? "arping busybox" : name}`;
  return readText(`deploy/release/${path}`)
    .replace("@SERVICES@", () => readText("deploy/release/files/services.sh").trim())
    .replace("@UNITS@", SERVICES.join(" "))
    .replace("@PACKAGES@", REQUIRED.map(entry).join("\n"))
    .replace("@RECOMMENDED@", RECOMMENDED.map(entry).join("\n"))
    .replace("@CHECKSUMS@", checksums.trim())
    .replace("@GLIBC@", GLIBC)
    .replace("@VERSION@", build.version);
}

export function packArchive(files: readonly FileEntry[], { time }: Build): Promise<Buffer> {
  return packTarGz(withFolders(below("trireme", files)), time, CACHE);
}

/** `files` begin with release.json. */
export async function packDeb(files: readonly FileEntry[], arch: string, build: Build): Promise<Buffer> {
  const shared = files.filter(({ path }) => path.startsWith("share/"));
  const content = (path: string): Uint8Array => files.find((file) => file.path === path)!.content;
  const installed = [
    ...below("usr/lib/trireme", files),
    // Debian's zsh and fish have folders for the completions of packages.
    ...below("usr", shared).map((file) => ({
      ...file,
      path: file.path.replace("site-functions", "vendor-completions"),
    })),
    fileEntry("usr/share/doc/trireme/copyright", Buffer.concat([content("LICENSE"), content("THIRD-PARTY-LICENSES")])),
    fileEntry("usr/share/doc/trireme/changelog.gz", gzipSync(content("CHANGELOG.md"))),
  ];
  const link: TarEntry = { type: "symlink", path: "usr/bin/tri", target: "../lib/trireme/tri" };
  const sums = installed.map((file) => `${createHash("md5").update(file.content).digest("hex")}  ${file.path}\n`);
  const control = [
    fileEntry("control", renderControl(build, arch, installed)),
    fileEntry("md5sums", sums.join("")),
    // install.sh reads it without unpacking the data.
    fileEntry("release", content("release.json")),
    ...["preinst", "postinst", "prerm", "postrm"].map((name) =>
      fileEntry(name, renderScript(`debian/${name}`, build), 0o755),
    ),
  ];
  const pack = (entries: readonly TarEntry[]): Promise<Buffer> =>
    packTarGz(withFolders(below(".", entries)), build.time, CACHE);
  const members = [
    fileEntry("debian-binary", "2.0\n"),
    fileEntry("control.tar.gz", await pack(control)),
    fileEntry("data.tar.gz", await pack([...installed, link])),
  ];
  return packAr(members, build.time);
}

function renderControl(build: Build, arch: string, files: readonly FileEntry[]): string {
  const names = (programs: readonly ProgramName[]): string[] =>
    debianPackages(programs).map((name) => (name in ALTERNATIVES ? `${name} | ${ALTERNATIVES[name]}` : name));
  const fields = {
    Package: "trireme",
    // For dpkg, a dash starts the revision, and a tilde a pre-release.
    Version: build.version.replace("-", "~"),
    Architecture: arch,
    Maintainer: "The Trireme authors <root@localhost>",
    "Installed-Size": Math.ceil(files.reduce((sum, { content }) => sum + content.length, 0) / 1024),
    Depends: [...LIBRARIES, ...names(REQUIRED)].join(", "),
    Recommends: names(RECOMMENDED).join(", "),
    Section: "admin",
    Priority: "optional",
    Description: `${DESCRIPTION}\n The command tri runs servers, nodes and a local cluster, and deploys compose files\n and Kubernetes manifests. The installation starts nothing.`,
  };
  return Object.entries(fields)
    .map(([name, value]) => `${name}: ${value}\n`)
    .join("");
}

/** `fields` are those of package.json. */
export function packNpm(fields: object, files: readonly FileEntry[], { version, time }: Build): Promise<Buffer> {
  // npm rejects the provenance of a package that does not name the repository of the workflow.
  const source = process.env.GITHUB_REPOSITORY;
  const repository = source ? { type: "git", url: `git+https://github.com/${source}.git` } : undefined;
  const manifest = { ...fields, version, repository, license: "Apache-2.0", engines: { node: ">=26" } };
  const entries = [fileEntry("package.json", `${JSON.stringify(manifest, null, 2)}\n`), ...files];
  return packTarGz(below("package", entries), time, CACHE);
}
