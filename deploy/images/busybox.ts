import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pinnedRuntime } from "@trireme/machine";
import { downloadProgram } from "./debian.ts";

/** A statically linked busybox. The images have no shared libraries. */
export interface Busybox {
  readonly content: Buffer;
  readonly applets: readonly string[];
}

/** Its path in the folder of the pinned runtime. */
export const PINNED_BUSYBOX = "images/busybox";

/** Locations where Debian's packages may install the binary. */
const PATHS = ["/bin/busybox", "/usr/bin/busybox"];
const PACKAGE = "busybox-static";
const CACHE = join(import.meta.dirname, "../../.tools/busybox");

/** Reads the applets from the program's sorted table of names, so that it need not run on this machine. Pure. */
export function busyboxOf(content: Buffer): Busybox {
  const start = content.indexOf("[\0[[\0");
  if (start === -1) throw new Error("busybox has no table of applets");
  const names = content.toString("latin1", start, content.indexOf("\0\0", start)).split("\0");
  return { content, applets: names.filter((name) => name !== "busybox") };
}

/**
 * Returns the busybox of the pinned runtime. With the system's runtime, returns the machine's if it is static, or else
 * Debian's. That is only downloaded: its installation would remove the dynamic one, which the initial RAM disk uses.
 */
export function findBusybox(): Busybox {
  const path = [pinnedRuntime()?.concat(`/${PINNED_BUSYBOX}`) ?? [], PATHS].flat().find(existsSync);
  if (path === undefined) throw new Error(`no busybox found: install Debian's package ${PACKAGE}`);
  const own = readFileSync(path);
  const isStatic = !own.subarray(0, 4096).includes("ld-linux");
  return busyboxOf(isStatic ? own : downloadProgram(CACHE, PACKAGE, "busybox"));
}
