import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";

/** Code that prevents a loss of data. */
export interface Guard {
  /** A part of the title of the test that fails without it. */
  readonly it: string;
  /** Text that occurs once in the file. */
  readonly code: string;
  /** The replacement that removes the guard. */
  readonly without: string;
}

/** A source file that deletes or overwrites user data, or decides to. */
export interface Place {
  readonly file: string;
  readonly destroys: string;
  /** A unit test file. */
  readonly test: string;
  readonly guards: readonly Guard[];
}

const read = (name: string): unknown => parse(readFileSync(join(import.meta.dirname, name), "utf8"));

export const PLACES = globSync("list/*.yaml", { cwd: import.meta.dirname })
  .toSorted()
  .flatMap((name) => read(name) as Place[]);

/** The other files with a destructive call, as glob patterns, by the reason why they have no entry. */
export const UNLISTED = read("unlisted.yaml") as Record<string, string[]>;

/** For each file that advises commands for data: the test that runs each command. */
export const ADVICE = read("advice.yaml") as Record<string, Record<string, string | null>>;
