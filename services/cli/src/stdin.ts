import { readFileSync } from "node:fs";

let stdin: Buffer | undefined;

/** Reads a file, or stdin for `-`. Stdin can be read repeatedly. */
export function readInput(path: string): Buffer {
  return path === "-" ? (stdin ??= readFileSync(0)) : readFileSync(path);
}
