/** The coverage of one file, in the part of Istanbul's format that is needed here. Lines start at 1. */
export interface FileCoverage {
  readonly statementMap: Readonly<Record<string, { start: { line: number }; end: { line: number } }>>;
  /** How often each statement ran. */
  readonly s: Readonly<Record<string, number>>;
}

/** Returns the added and changed lines of each file, from the output of `git diff --unified=0 --no-prefix`. */
export function parseChangedLines(diff: string): Map<string, number[]> {
  const changed = new Map<string, number[]>();
  for (const part of diff.split(/^diff --git /m)) {
    const file = /^\+\+\+ (.*)$/m.exec(part)?.[1];
    const lines = [...part.matchAll(/^@@ \S+ \+(\d+)(?:,(\d+))? @@/gm)].flatMap(([, first, count = 1]) =>
      Array.from({ length: Number(count) }, (_, index) => Number(first) + index),
    );
    if (file !== undefined && lines.length > 0) changed.set(file, lines);
  }
  return changed;
}

/** Returns those of the lines that belong to a statement which did not run. */
export function notExecuted(lines: readonly number[], { statementMap, s }: FileCoverage): number[] {
  const missed = Object.entries(statementMap).flatMap(([id, range]) => (s[id] === 0 ? range : []));
  return lines.filter((line) => missed.some(({ start, end }) => start.line <= line && line <= end.line));
}
