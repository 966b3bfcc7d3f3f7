/** The `tri` CLI, including local cluster management. `src/main.ts` runs it; only tests import it. */
export { createProgram } from "./commands/program.ts";
export { type Disk, attachDisk, fillDisk, flipBit, freeDisk } from "./lab/local/faults/disk.ts";
export { STOP_DROPPING, dropScript } from "./lab/local/faults/packets.ts";
export { builderOf } from "./lab/local/folder-images.ts";
export { containerObstacle } from "./shared/doctor/privileges.ts";
export { createProgress } from "./shared/progress.ts";
/** `ensureBuilt("images")` builds the built-in images. */
export { ensureBuilt } from "./checkout/checkout.ts";
export { canInstall, installPrograms, missingPrograms } from "./checkout/install.ts";
export { CEPH_PROGRAMS, CLUSTER_PROGRAMS, type ProgramName, RUNTIME_PROGRAMS } from "./checkout/packages.ts";
