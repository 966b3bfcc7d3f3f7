/** Replaces files and runs programs. The linter rejects the functions of Node that these replace. */
export { replaceFile, replaceFileSync, syncDirectory } from "./files.ts";
export {
  type ProgramResult,
  type RunOptions,
  programError,
  runProgram,
  startProgram,
  tryProgram,
  tryProgramSync,
} from "./programs.ts";
