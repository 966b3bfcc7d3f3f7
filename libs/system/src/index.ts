/** Replaces files, runs programs and probes ports. The linter rejects the functions of Node that these replace. */
export { replaceFile, replaceFileSync, syncDirectory, syncDirectorySync, withUntrustedFile } from "./files.ts";
export { type RunHook, hookRunner, inspectHook } from "./hooks.ts";
export { listenOnPair, probePort } from "./ports.ts";
export {
  type ProgramResult,
  type RunOptions,
  programError,
  runProgram,
  startProgram,
  tryProgram,
  tryProgramSync,
} from "./programs.ts";
export { RetentionClock } from "./retention-clock.ts";
export { StateFile } from "./state-file.ts";
export { rejectUpgrade } from "./requests.ts";
