/** The `tri` CLI, including local cluster management. `src/main.ts` runs it; only tests import it. */
export { createProgram } from "./commands/program.ts";
export { builderOf } from "./local/folder-images.ts";
