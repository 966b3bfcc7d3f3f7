/**
 * Follows a page of the manual from top to bottom, as a reader does:
 *
 * - A block whose first line is a comment with a file name, such as `# compose.yaml`, is written to that file.
 * - A `diff` block is applied to compose.yaml.
 * - A shell block with the mark `run: SUITE` runs as one script. It must succeed, unless it says `# exits with N`.
 * - A `text` block is an excerpt of the output of the shell block before it.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { Finished } from "./process.ts";

const BLOCK = /^```(\w+)\n([^]*?)^```$(?:\s*<!-- run: (\w+) -->)?/gm;
const FILE_NAME = /^(?:#|\/\/) ([\w-]*\.\w+)\n/;

/** Runs a script with `sh -e` in the reader's folder. */
export type Shell = (script: string, input?: string) => Promise<Finished>;

export interface Reading {
  /** The marks of the shell blocks that run. Default: `e2e`. */
  readonly suites?: readonly string[];
  /** The headings of the sections that run. Default: all. */
  readonly only?: readonly string[];
  /** Texts in the blocks of the page, and their replacements. */
  readonly replace?: Readonly<Record<string, string>>;
  /** Checks, by the heading of the section after which they run. */
  readonly after?: Readonly<Record<string, () => Promise<unknown>>>;
}

/** Returns the output of a script. Throws if it exits with another code. */
export async function outputOf(shell: Shell, script: string, input = "", expected = 0): Promise<string> {
  const { code, stdout, stderr } = await shell(`exec 2>&1\n${script}`, input);
  expect(code, `${script}\n${stdout}${stderr}`).toBe(expected);
  return stdout;
}

/** `path` is relative to the checkout. Prints each command with its output, from which the excerpts are taken. */
export async function followPage(path: string, shell: Shell, reading: Reading = {}): Promise<void> {
  const { suites = ["e2e"], only, replace = {}, after = {} } = reading;
  const sections = readFileSync(join(import.meta.dirname, "../..", path), "utf8").split(/^## /m);
  const headings = sections.map((section) => section.slice(0, section.indexOf("\n")));
  expect(headings).toEqual(expect.arrayContaining([...Object.keys(after), ...(only ?? [])]));
  for (const [at, section] of sections.entries()) {
    if (only !== undefined && !only.includes(headings[at]!)) continue;
    let output = "";
    for (const [, language, written = "", suite = ""] of section.matchAll(BLOCK)) {
      const code = Object.entries(replace).reduce((text, [from, to]) => text.replaceAll(from, to), written);
      const file = FILE_NAME.exec(code)?.[1];
      if (file !== undefined) await outputOf(shell, `cat >${file}`, code);
      else if (language === "diff") await applyDiff(shell, code);
      else if (language === "text")
        expect.soft(missingLines(code, output), `${path}, in the output\n${output}`).toEqual([]);
      else if (suites.includes(suite)) {
        output = await outputOf(shell, code, "", Number(/# exits with (\d+)/.exec(code)?.[1] ?? 0));
        process.stdout.write(`$ ${code}${output}\n`);
      }
    }
    await after[headings[at]!]?.();
  }
}

async function applyDiff(shell: Shell, diff: string): Promise<void> {
  const without = (sign: RegExp): string => diff.replaceAll(sign, "").replaceAll(/^./gm, "");
  const before = without(/^\+.*\n/gm);
  const text = await outputOf(shell, "cat compose.yaml");
  const parts = text.split(before);
  expect(parts, `compose.yaml contains once:\n${before}`).toHaveLength(2);
  await outputOf(shell, "cat >compose.yaml", parts.join(without(/^-.*\n/gm)));
}

/** Ignores the widths of columns, and the words with a digit: names of pods, IDs, times. `...` stands for any lines. */
function missingLines(excerpt: string, output: string): string[] {
  const stable = (line: string): string => line.replaceAll(/\S*\d\S*/g, "0").replaceAll(/\s+/g, "");
  const printed = new Set(["", "...", ...output.split("\n").map(stable)]);
  return excerpt.split("\n").filter((line) => !printed.has(stable(line)));
}
