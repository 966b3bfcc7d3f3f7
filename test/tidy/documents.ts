import { dirname, join, normalize } from "node:path";
import type { RepoFile, Violation } from "./repo.ts";

export const MAX_COLUMNS = 120;

const CODE_BLOCK = /^ *```(\w*)\n([^]*?)^ *```$/gm;

/** Returns the lines of a document. Those of code blocks are empty. */
function proseOf(text: string): string[] {
  return text.replaceAll(CODE_BLOCK, (block) => block.replaceAll(/[^\n]/g, "")).split("\n");
}

/** Reports lines of prose and tables that are too wide. */
export function checkWidth({ path, text }: RepoFile): Violation[] {
  return proseOf(text).flatMap((line, at) => {
    if (line.length <= MAX_COLUMNS) return [];
    const fix = line.startsWith("|") ? "turn the table into a list" : "wrap it";
    return [{ path, rule: "width", message: `line ${at + 1} has over ${MAX_COLUMNS} columns; ${fix}` }];
  });
}

/** Returns the anchors that GitHub gives to the headings of a document. */
function anchorsOf(text: string): string[] {
  return proseOf(text)
    .flatMap((line) => /^#+ (.*)/.exec(line)?.[1] ?? [])
    .map((heading) => heading.toLowerCase().replaceAll(/[^\w -]/g, ""))
    .map((heading) => heading.replaceAll(" ", "-"));
}

/** Reports links to headings that do not exist. `documents` maps paths to texts. */
export function checkAnchors({ path, text }: RepoFile, documents: ReadonlyMap<string, string>): Violation[] {
  return [...text.matchAll(/\]\((?!https?:)([^)\s#]*)#([^)]*)\)/g)].flatMap(([, file = "", anchor = ""]) => {
    const target = file === "" ? text : documents.get(normalize(join(dirname(path), file)));
    if (anchorsOf(target ?? "").includes(anchor)) return [];
    return [{ path, rule: "anchors", message: `${file}#${anchor} is not a heading` }];
  });
}

/** Reports the TypeScript files that a document names in backticks, and that none of `paths` ends with. */
export function checkFileNames({ path, text }: RepoFile, paths: readonly string[]): Violation[] {
  return [...text.matchAll(/`(\w[\w./-]*\.tsx?)`/g)]
    .filter(([, name]) => !paths.some((one) => one === name || one.endsWith(`/${name}`)))
    .map(([, name]) => ({ path, rule: "files", message: `${name} does not exist` }));
}

/**
 * Checks that a comment follows each shell block: `<!-- not run -->`, or `<!-- run: SUITE -->` if tests in test/SUITE
 * read their commands from it. `isRead` reports whether a file of a suite names the page.
 */
export function checkMarks({ path, text }: RepoFile, isRead: (suite: string) => boolean): Violation[] {
  return shellBlocksOf(text).flatMap(({ code, after }) => {
    const mark = /^\s*<!-- (?:not run|run: (\w+)) -->/.exec(after);
    if (mark !== null && (mark[1] === undefined || isRead(mark[1]))) return [];
    const problem =
      mark === null ? "add <!-- not run --> or <!-- run: SUITE --> after it" : `test/${mark[1]} does not read the page`;
    return [{ path, rule: "commands", message: `block "${code.split("\n")[0]}": ${problem}` }];
  });
}

function shellBlocksOf(text: string): { code: string; after: string }[] {
  return [...text.matchAll(CODE_BLOCK)]
    .filter(([, language]) => language === "sh" || language === "console")
    .map((block) => ({ code: block[2]!, after: text.slice(block.index + block[0].length) }));
}

/** Matches `tri` at the start of a shell command, and its arguments up to a redirection or an operator. */
const TRI_COMMAND =
  /(?:^|[|;&(]|\$ |sudo ) *(?:\w+=\S* +)*(?:\.\/)?tri((?: +(?!\d>)(?:"[^"]*"|'[^']*'|[^\s|;&<>)])+)+)/gm;

/** Returns the arguments of each `tri` command in the shell blocks of a document. */
export function triCommandsOf(text: string): string[][] {
  return shellBlocksOf(text)
    .flatMap(({ code }) => [...code.replaceAll(/\\\n|(?:^| )#.*/gm, " ").matchAll(TRI_COMMAND)])
    .map(([, args]) => args!.match(/(?:"[^"]*"|'[^']*'|\S)+/g)!.map((word) => word.replaceAll(/["']/g, "")));
}
