/** Stryker's instrumenter, which has its own lock file and is installed by the first run. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { ROOT } from "../runner/files.ts";
import type { Mutant } from "./mutants.ts";

/** Most strings are messages, and an empty path could direct a deletion at another folder. */
const OPTIONS = { plugins: null, ignorers: [], excludedMutations: ["StringLiteral"] };
const SILENT = { debug() {}, info() {}, warn: console.warn, isDebugEnabled: () => false };

interface Instrumented {
  /** Each file contains all its mutants. The variable __STRYKER_ACTIVE_MUTANT__ activates one by its ID. */
  readonly files: readonly { readonly name: string; readonly content: string }[];
  readonly mutants: readonly Mutant[];
}

const cwd = join(import.meta.dirname, "stryker");
if (spawnSync("npm", ["ls"], { cwd }).status !== 0) {
  execFileSync("npm", ["ci", "--ignore-scripts", "--no-audit", "--no-fund"], { cwd, stdio: "inherit" });
}
const load = createRequire(join(cwd, "package.json"));
const { Instrumenter } = load("@stryker-mutator/instrumenter");
const stryker: { instrument(files: object[], options: object): Promise<Instrumented> } = new Instrumenter(SILENT);

const read = (name: string): string => readFileSync(join(ROOT, name), "utf8");

export async function findMutants(name: string): Promise<Mutant[]> {
  const { mutants } = await stryker.instrument([{ name, content: read(name), mutate: true }], OPTIONS);
  return mutants.filter(({ status }) => status !== "Ignored");
}

/** Returns the sources that contain a sample, and its mutants with IDs that are unique across the files. */
export async function instrument(sample: readonly Mutant[]): Promise<Instrumented> {
  const inputs = [...Map.groupBy(sample, ({ fileName }) => fileName)].map(([name, own]) => ({
    name,
    content: read(name),
    mutate: own.map(({ location }) => location),
  }));
  const { files, mutants } = await stryker.instrument(inputs, OPTIONS);
  // A location also selects the other mutants inside it.
  const key = ({ fileName, location, replacement }: Mutant) => JSON.stringify([fileName, location, replacement]);
  const byKey = new Map(mutants.map((mutant) => [key(mutant), mutant]));
  return { files, mutants: sample.map((mutant) => byKey.get(key(mutant))!) };
}
