import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { openDebianArchive, refreshLists } from "./debian.ts";
import { ARCHITECTURES } from "./image.ts";

/** A statically linked busybox. The images have no shared libraries. */
export interface Busybox {
  readonly content: Buffer;
  readonly applets: readonly string[];
}

/** Locations where Debian's packages may install the binary. */
const PATHS = ["/bin/busybox", "/usr/bin/busybox"];
const PACKAGE = "busybox-static";
const CACHE = join(import.meta.dirname, "../../.tools/busybox");

/**
 * Returns the machine's busybox if it is static and built for `arch`, or else Debian's. That is only downloaded: its
 * installation would remove the dynamically linked package, which the initial RAM disk uses.
 */
export function findBusybox(arch: string = process.arch): Busybox {
  const path = PATHS.find(existsSync);
  if (path === undefined) throw new Error(`no busybox found: install Debian's package ${PACKAGE}`);
  const listed = execFileSync(path, ["--list"], { encoding: "utf8" }).split("\n");
  const own = readFileSync(path);
  const isUsable = arch === process.arch && !own.subarray(0, 4096).includes("ld-linux");
  const applets = listed.filter((name) => name !== "" && name !== "busybox");
  return { content: isUsable ? own : download(ARCHITECTURES[arch]!), applets };
}

function download(arch: string): Buffer {
  const dir = join(CACHE, arch);
  try {
    const archive = openDebianArchive(dir, (text) => process.stderr.write(`  ${text} (${arch})\n`), arch);
    const files = archive.files([PACKAGE]);
    archive.fetch([PACKAGE], files);
    const entry = archive.unpack(files.get(PACKAGE)!, []).find(({ path }) => path === "usr/bin/busybox");
    if (entry?.type !== "file") throw new Error(`${PACKAGE} for ${arch} contains no busybox`);
    return Buffer.from(entry.content);
  } catch (thrown) {
    // The lists may name a version that Debian no longer serves.
    refreshLists(dir);
    throw thrown;
  }
}
