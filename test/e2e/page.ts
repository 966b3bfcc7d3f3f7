/**
 * Follows a page of the manual from top to bottom, as a reader does:
 *
 * - A block whose first line is a comment with a file name, such as `# compose.yaml`, is written to that file.
 * - A `diff` block is applied to compose.yaml.
 * - A shell block runs as one script if its mark names the running test file, as `run: machines/guides` does. It must
 *   succeed, unless it says `# exits with N`.
 * - Its output must name no kind of Kubernetes, unless the page is for users of manifests.
 * - A `text` block is an excerpt of the output of the shell block before it, in the first test that the mark names.
 */
import { globSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { expect } from "vitest";
import type { Finished } from "./process.ts";

const ROOT = join(import.meta.dirname, "../..");
const BLOCK = /^```(\w+)\n([^]*?)^```$(?:\s*<!-- run: (.*) -->)?/gm;
/** The words of Kubernetes that a user of compose files must not meet without `--verbose`, except in a setting. */
export const KINDS =
  /(?<!exempt-)\b(?:deployment|(?:stateful|daemon|replica)set|(?:cron)?job|namespace|persistentvolume\w*|pvc|claim|networkpolicy|configmap|serviceaccount|probe|preemption)s?\b| -n /i;
/** The guides for users of manifests. */
const KUBERNETES_GUIDES = ["docs/guides/grpc.md", "docs/guides/testing.md"];
export const FILE_NAME = /^(?:#|\/\/) ([\w-]*\.\w+)\n/;

/** Runs a script with `sh -e` in the reader's folder. */
export type Shell = (script: string, input?: string) => Promise<Finished>;

export interface Reading {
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

interface Block {
  /** The page, the section and the position in it. */
  readonly id: string;
  readonly language: string;
  readonly code: string;
  /** The tests that its mark names. */
  readonly tests: readonly string[];
}

/** The IDs of the shell blocks that have run as expected in this test file. */
const typed = new Set<string>();

/** Returns the name of the running test file in marks. */
const runningTest = (): string => relative(join(ROOT, "test"), expect.getState().testPath!).replace(/\.test\.ts$/, "");

export function readSections(path: string): { heading: string; blocks: Block[] }[] {
  const sections = readFileSync(join(ROOT, path), "utf8").split(/^## /m);
  return sections.map((section) => {
    const heading = section.slice(0, section.indexOf("\n"));
    const blocks = [...section.matchAll(BLOCK)].map(([, language = "", code = "", mark], at) => ({
      id: `${path}, "${heading}", block ${at + 1}`,
      language,
      code,
      tests: mark?.split(" ") ?? [],
    }));
    return { heading, blocks };
  });
}

/** `path` is relative to the checkout. Prints each command with its output, from which the excerpts are taken. */
export async function followPage(path: string, shell: Shell, reading: Reading = {}): Promise<void> {
  const { only, replace = {}, after = {} } = reading;
  const sections = readSections(path);
  const headings = sections.map(({ heading }) => heading);
  expect(headings).toEqual(expect.arrayContaining([...Object.keys(after), ...(only ?? [])]));
  for (const { heading, blocks } of sections) {
    if (only !== undefined && !only.includes(heading)) continue;
    let excerpted: string | undefined;
    for (const { id, language, code: written, tests } of blocks) {
      const code = Object.entries(replace).reduce((text, [from, to]) => text.replaceAll(from, to), written);
      const file = FILE_NAME.exec(code)?.[1];
      if (language === "sh") excerpted = undefined;
      if (file !== undefined) await outputOf(shell, `cat >${file}`, code);
      else if (language === "diff") await applyDiff(shell, code);
      else if (language === "text" && excerpted !== undefined)
        expect.soft(missingLines(code, excerpted), `${id}, in the output\n${excerpted}`).toEqual([]);
      else if (tests.includes(runningTest())) {
        const output = await outputOf(shell, code, "", Number(/# exits with (\d+)/.exec(code)?.[1] ?? 0));
        process.stdout.write(`$ ${code}${output}\n`);
        if (!KUBERNETES_GUIDES.includes(path)) expect.soft(linesWithKinds(output), `${id} names kinds`).toEqual([]);
        typed.add(id);
        if (tests[0] === runningTest()) excerpted = output;
      }
    }
    await after[heading]?.();
  }
}

/** Fails unless each block whose mark names the running test file has run. It is the last test of such a file. */
export function expectAllTyped(): void {
  const pages = globSync("docs/{tutorial,guides}/*.md", { cwd: ROOT });
  const blocks = pages.flatMap(readSections).flatMap((section) => section.blocks);
  const marked = blocks.filter(({ tests }) => tests.includes(runningTest())).map(({ id }) => id);
  expect(marked).not.toEqual([]);
  expect(marked.filter((id) => !typed.has(id))).toEqual([]);
}

const linesWithKinds = (output: string): string[] => output.split("\n").filter((line) => KINDS.test(line));

async function applyDiff(shell: Shell, diff: string): Promise<void> {
  const without = (sign: RegExp): string => diff.replaceAll(sign, "").replaceAll(/^./gm, "");
  const before = without(/^\+.*\n/gm);
  const text = await outputOf(shell, "cat compose.yaml");
  const parts = text.split(before);
  expect(parts, `compose.yaml contains once:\n${before}`).toHaveLength(2);
  await outputOf(shell, "cat >compose.yaml", parts.join(without(/^-.*\n/gm)));
}

/**
 * Ignores the widths of columns, the last wait of visitors, and the words with a digit: names of pods, IDs, times. `...`
 * stands for any lines.
 */
function missingLines(excerpt: string, output: string): string[] {
  const stable = (line: string): string =>
    line
      .replace(/, last time .*/, "")
      .replaceAll(/\S*\d\S*/g, "0")
      .replaceAll(/\s+/g, "");
  const printed = new Set(["", "...", ...output.split("\n").map(stable)]);
  return excerpt.split("\n").filter((line) => !printed.has(stable(line)));
}
