/** The `tri` CLI, including local cluster management. Not imported by other packages; `src/main.ts` runs it. */
export { createProgram } from "./commands/program.ts";
