/** Builds the image of the kit from Debian's packages. As a program, it writes this machine's to `.build/patroni`. */
// oxlint-disable-next-line no-restricted-imports -- renames a folder
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { errorFrom } from "@trireme/base";
import { PATRONI_IMAGE } from "@trireme/contracts";
import { runProgram } from "@trireme/system";
import { writeImages } from "../images/archive.ts";
import { neededLibraries } from "../images/elf.ts";
import { ARCHITECTURES, type Image, layerOf } from "../images/image.ts";
import { type DescribedPackage, describePin, unpack } from "../runtime/fetch.ts";
import type { Architecture, PinnedPackage } from "../runtime/lock.ts";
import { downloadPin } from "../runtime/sources.ts";
import { readPins } from "./packages.ts";

const ROOT = join(import.meta.dirname, "../..");
const CACHE = join(ROOT, ".tools/patroni");
export const KIT_FOLDER = ".build/patroni";

/** Maps a file of a package to its path in the kit. Libraries are added as far as these files need them. */
const LAYOUT: readonly [RegExp, string][] = [
  [/^usr\/bin\/python3\.\d+$/, "bin/python3"],
  [/^usr\/bin\/(busybox|tini)(?:-static)?$/, "$1"],
  [/^usr\/lib\/[^/]+\/ld-linux[^/]+$/, "lib/ld.so"],
  // The C library loads it when a thread exits.
  [/^usr\/lib\/[^/]+\/(libgcc_s\.so\.1)$/, "lib/$1"],
  [/^usr\/lib\/python3(?:\/dist-packages|\.13)\/(.*\.(?:py|yml|so))$/, "lib/python3.13/$1"],
];
const UNUSED = [
  /bin\/tini$|\/(?:tests?|pydoc_data|_pyrepl|unittest)\//,
  /\/(?:_(?:yaml|bz2|lzma|curses|dbm|sqlite3|uuid|test|codecs_)|readline|xx)[^/]*\.so$/,
];

/** A member's init container runs it. The copy of an earlier start may be of another release, or incomplete. */
const INSTALL = "/kit/busybox rm -rf /.trireme/kit/* && /kit/busybox cp -R /kit/. /.trireme/kit";

/** These packages refer to the licence in another one. */
const NOTICES: Readonly<Record<string, string>> = {
  "libgcc-s1": "gcc-14-base",
  "libpython3.13-stdlib": "libpython3.13-minimal",
};

const COMMON_LICENSES = ["Apache-2.0", "GPL-2", "GPL-3", "LGPL-2.1", "LGPL-3", "MPL-2.0"];

export interface Kit {
  readonly image: Image;
  readonly packages: readonly DescribedPackage[];
}

/** Downloads, verifies and unpacks the pinned packages, unless that is done. Throws within a bounded time. */
export async function buildKit(arch: Architecture): Promise<Kit> {
  const pins = readPins(arch);
  const folders: string[] = [];
  for (const pin of pins) folders.push(await fetchPackage(pin));
  const available = new Map(folders.flatMap(filesIn));
  const sources = new Map(filesIn(join(import.meta.dirname, "kit")));
  for (const [path, source] of available) {
    const rule = UNUSED.some((one) => one.test(path)) ? undefined : LAYOUT.find(([pattern]) => pattern.test(path));
    if (rule !== undefined) sources.set(path.replace(...rule), source);
  }
  const libraries = new Map([...available].map(([path, source]) => [basename(path), source]));
  const files = [];
  // The iteration includes the libraries that it adds.
  for (const [path, source] of sources) {
    const content = readFileSync(source);
    const mode = path === "lib/ld.so" || statSync(source).mode & 0o100 ? 0o755 : 0o644;
    files.push({ type: "file", path: `kit/${path}`, content, mode } as const);
    for (const name of neededLibraries(content).filter((one) => !one.startsWith("ld-linux"))) {
      if (!libraries.has(name)) throw new Error(`${path} needs ${name}; add its package to packages.ts`);
      sources.set(`lib/${name}`, libraries.get(name)!);
    }
  }
  const config = { entrypoint: ["/kit/busybox", "sh", "-c", INSTALL] };
  return {
    image: { name: PATRONI_IMAGE, layers: [await layerOf(files)], config },
    packages: pins.map((pin) => describePin(pin, arch, noticeOf(pin.name, available))),
  };
}

/** `available` maps the paths in all packages to files. base-files is pinned only for its texts of licences. */
function noticeOf(name: string, available: ReadonlyMap<string, string>): string {
  const read = (path: string): string => readFileSync(available.get(`usr/share/${path}`)!, "utf8");
  if (name === "base-files") {
    const texts = COMMON_LICENSES.map((license) => read(`common-licenses/${license}`));
    return ["The notices of Debian's packages refer to these files of /usr/share/common-licenses.\n", ...texts].join(
      "\n",
    );
  }
  return (
    `The image ${PATRONI_IMAGE} contains unmodified files of this package of Debian, which also has their source.\n\n` +
    read(`doc/${NOTICES[name] ?? name}/copyright`)
  );
}

/** Returns the relative and the full path of each file below a folder, sorted. Follows links within the folder. */
function filesIn(folder: string): [string, string][] {
  return globSync("**", { cwd: folder })
    .toSorted()
    .map((path): [string, string] => [path, join(folder, path)])
    .filter(([, path]) => statSync(path, { throwIfNoEntry: false })?.isFile());
}

/** Returns the folder with the files of a package. Concurrent calls are safe. */
async function fetchPackage(pin: PinnedPackage): Promise<string> {
  const folder = join(CACHE, pin.sha256);
  if (existsSync(folder)) return folder;
  mkdirSync(CACHE, { recursive: true });
  const work = mkdtempSync(`${folder}.`);
  const dir = join(work, "files");
  try {
    mkdirSync(dir);
    await unpack(pin, await downloadPin(pin, `${dir}.download`), dir);
    // Such links lead to files of this machine.
    await runProgram(["find", dir, "-lname", "/*", "-delete"]);
    if (!existsSync(folder)) renameSync(dir, folder);
    return folder;
  } finally {
    rmSync(work, { recursive: true });
  }
}

/** Writes the image for this machine to {@link KIT_FOLDER}, where the agent finds it. */
export async function writeKit(): Promise<void> {
  // The images of machines copy the folder, also after a failed download.
  mkdirSync(join(ROOT, KIT_FOLDER), { recursive: true });
  const { image } = await buildKit(ARCHITECTURES[process.arch] as Architecture);
  await writeImages(join(ROOT, KIT_FOLDER), [image], process.arch);
}

if (import.meta.main) {
  await writeKit().catch((thrown: unknown) => {
    console.error(
      `error: ${errorFrom(thrown).message}\nfix: check the network, or renew the pins with ./tri dev runtime`,
    );
    process.exitCode = 1;
  });
}
