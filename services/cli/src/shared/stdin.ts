import { readFileSync } from "node:fs";
import { createInterface } from "node:readline/promises";
import { Writable } from "node:stream";

let stdin: Buffer | undefined;

/** Reads a file, or stdin for `-`. Stdin can be read repeatedly. */
export function readInput(path: string): Buffer {
  return path === "-" ? (stdin ??= readFileSync(0)) : readFileSync(path);
}

/** Reads a line from the terminal without showing it. */
export async function promptHidden(question: string): Promise<string> {
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const reader = createInterface({ input: process.stdin, output, terminal: true });
  process.stderr.write(question);
  // Ctrl-C and Ctrl-D close the reader.
  const line = await reader[Symbol.asyncIterator]().next();
  reader.close();
  process.stderr.write("\n");
  return line.value ?? "";
}
