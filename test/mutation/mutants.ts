/** Draws mutants, orders their tests, and decides their outcomes. */
import type { Prng } from "@trireme/base";
import type { Lines } from "../runner/source-lines.ts";

/** Both numbers start at 0. */
interface Position {
  readonly line: number;
  readonly column: number;
}

/** One change of the code, in Stryker's format. */
export interface Mutant {
  readonly id: string;
  readonly fileName: string;
  readonly location: { readonly start: Position; readonly end: Position };
  readonly replacement: string;
  readonly status?: "Ignored";
}

export type Outcome = "not executed" | "survived" | "killed" | "timed out";

/** A test that has passed without a mutant. */
export interface Control {
  /** The IDs of the mutants whose code it executed. */
  readonly executed: ReadonlySet<string>;
  rerunWith(mutant: Mutant): Promise<Exclude<Outcome, "not executed">>;
}

/** Draws up to `size` lines on which a mutant starts, and one mutant of each line. */
export async function drawSample(
  lines: Lines,
  size: number,
  prng: Prng,
  findMutants: (file: string) => Promise<Mutant[]>,
): Promise<Mutant[]> {
  const remaining = [...lines].flatMap(([file, numbers]) => numbers.map((line) => ({ file, line })));
  const byFile = new Map<string, Mutant[]>();
  const sample: Mutant[] = [];
  while (sample.length < size && remaining.length > 0) {
    const { file, line } = remaining.splice(prng.int(0, remaining.length - 1), 1)[0]!;
    if (!byFile.has(file)) byFile.set(file, await findMutants(file));
    const candidates = byFile.get(file)!.filter(({ location }) => location.start.line + 1 === line);
    if (candidates.length > 0) sample.push(candidates[prng.int(0, candidates.length - 1)]!);
  }
  return sample;
}

/** Sorts tests by the start that their path shares with a file, since a near test most likely kills its mutants. */
export function nearestFirst(tests: readonly string[], file: string): string[] {
  const sharedLength = (test: string): number => test.split("").findIndex((letter, index) => letter !== file[index]);
  return tests.toSorted((a, b) => sharedLength(b) - sharedLength(a));
}

/** Runs those of the tests that execute a mutant, until one fails. A test without a control proves nothing. */
export async function judge(
  mutant: Mutant,
  tests: readonly string[],
  runControl: (test: string) => Promise<Control | undefined>,
): Promise<{ outcome: Outcome; killer?: string }> {
  let outcome: Outcome = "not executed";
  for (const test of tests) {
    const control = await runControl(test);
    if (!control?.executed.has(mutant.id)) continue;
    outcome = await control.rerunWith(mutant);
    if (outcome !== "survived") return { outcome, killer: test };
  }
  return { outcome };
}

/** Returns the code that a mutant replaces, and its replacement, as a diff. */
export function formatChange({ location: { start, end }, replacement }: Mutant, source: readonly string[]): string {
  const upToEnd = [...source.slice(start.line, end.line), source[end.line]!.slice(0, end.column)];
  const original = upToEnd.join("\n").slice(start.column);
  return `${original.replaceAll(/^/gm, "  - ")}\n${replacement.replaceAll(/^/gm, "  + ")}`;
}
