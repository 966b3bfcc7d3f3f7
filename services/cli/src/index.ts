/** The `tri` CLI, including local cluster management. `src/main.ts` runs it; only tests import it. */
export { createProgram } from "./commands/program.ts";
export { type Disk, attachDisk, fillDisk, flipBit, freeDisk } from "./local/faults/disk.ts";
export { STOP_DROPPING, dropScript } from "./local/faults/packets.ts";
export { builderOf } from "./local/folder-images.ts";
export { containerObstacle } from "./doctor/privileges.ts";
export { createProgress } from "./progress.ts";
/** `ensureBuilt("images")` builds the built-in images. */
export { ensureBuilt } from "./setup/checkout.ts";
export { canInstall, installPrograms, missingPrograms } from "./setup/install.ts";
export { CEPH_PROGRAMS, CLUSTER_PROGRAMS, type ProgramName, RUNTIME_PROGRAMS } from "./setup/packages.ts";
