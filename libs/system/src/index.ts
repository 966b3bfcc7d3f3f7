/** Replaces files. The linter rejects the functions of Node that these replace. */
export { replaceFile, replaceFileSync, syncDirectory } from "./files.ts";
