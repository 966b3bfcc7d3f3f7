import { dirname, join } from "node:path";
import type { Programs } from "@trireme/machine";

/** The root of the checkout or of the installed release, set by the `tri` script. */
export function repoRoot(): string {
  return process.env.TRIREME_ROOT ?? dirname(dirname(process.argv[1] ?? ""));
}

/** Returns the paths of the Node.js binary and the bundles. */
export function findPrograms(): Programs {
  return { node: process.execPath, bundles: join(repoRoot(), ".build") };
}
