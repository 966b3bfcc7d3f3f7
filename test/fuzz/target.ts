import { hash } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ErrorCode, errorFrom } from "@trireme/base";
import { ROOT } from "../runner/files.ts";

/** Holds the corpus and the findings of each target. */
export const OUTPUT = join(ROOT, ".build/fuzz");

/** The exports of a file in `targets/`. */
export interface Target {
  readonly seeds: readonly (string | Uint8Array)[];
  /** Processes one input. Any error is a finding. */
  run(data: Buffer): unknown;
}

/** The arrays are shared between the threads, so that the current input survives a crash or an endless loop. */
export interface Job {
  readonly name: string;
  readonly minutes: number;
  readonly input: Uint8Array;
  readonly inputLength: Uint32Array;
  readonly executions: Uint32Array;
}

export function saveFinding(target: string, input: Uint8Array, problem: string): void {
  const folder = join(OUTPUT, target, "findings");
  const file = join(folder, hash("sha1", input));
  mkdirSync(folder, { recursive: true });
  writeFileSync(file, input);
  console.log(`${file}\n${problem.slice(0, 2000)}`);
}

const SERVER_ERRORS: readonly ErrorCode[] = ["InternalError", "Unknown", "Timeout"];

/** Returns undefined if `work` rejects its input, and throws any other error. */
export async function unlessRejected<T>(work: () => T | Promise<T>): Promise<T | undefined> {
  try {
    return await work();
  } catch (thrown) {
    if (SERVER_ERRORS.includes(errorFrom(thrown).code)) throw thrown;
    return undefined;
  }
}
