import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { downloadProgram } from "./debian.ts";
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
  const debianArch = ARCHITECTURES[arch]!;
  return {
    content: isUsable ? own : downloadProgram(join(CACHE, debianArch), PACKAGE, "busybox", debianArch),
    applets,
  };
}
