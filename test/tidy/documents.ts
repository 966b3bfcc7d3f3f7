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

/** Reports each link whose text is a name in backticks, if the linked source lacks that name. */
export function checkLinkedNames({ path, text }: RepoFile, files: readonly RepoFile[]): Violation[] {
  return [...text.matchAll(/\[`(\w+)`\]\(([^)#]+\.(?:ts|proto))\)/g)].flatMap(([, name = "", link = ""]) => {
    const target = normalize(join(dirname(path), link));
    const source = files.find((file) => file.path === target)?.text ?? "";
    return new RegExp(`\\b${name}\\b`).test(source) ? [] : [{ path, rule: "names", message: `${link} has no ${name}` }];
  });
}

/** Returns whether a page belongs to the tutorial or the guides, whose commands tests type. */
export const isGuide = (path: string): boolean => /^docs\/(?:tutorial|guides)\//.test(path);

/** Returns the first line of each shell block of a document, and the comment that follows the block. */
export function marksOf(text: string): { command: string; mark: string }[] {
  return shellBlocksOf(text).map(({ code, after }) => ({
    command: code.split("\n")[0]!,
    mark: /^\s*<!-- (.*) -->/.exec(after)?.[1] ?? "",
  }));
}

/** Checks the comment after each shell block of a page. CONTRIBUTING.md has the rules. */
export function checkMarks({ path, text }: RepoFile, files: readonly RepoFile[]): Violation[] {
  return marksOf(text).flatMap(({ command, mark }) => {
    const problem = isGuide(path) ? problemInGuide(mark, files) : problemElsewhere(mark, path, files);
    return problem === undefined ? [] : [{ path, rule: "commands", message: `block "${command}": ${problem}` }];
  });
}

/** A test that ends with `expectAllTyped` fails unless it has typed each block that names it. */
function problemInGuide(mark: string, files: readonly RepoFile[]): string | undefined {
  if (/^not run: \S/.test(mark)) return undefined;
  const tests = /^run: (.*)/.exec(mark)?.[1]!.split(" ");
  if (tests === undefined) return "add <!-- run: SUITE/FILE --> or <!-- not run: REASON --> after it";
  const textOf = (test: string): string => files.find(({ path }) => path === `test/${test}.test.ts`)?.text ?? "";
  const unchecked = tests.find((test) => !/^ *it\(".*", expectAllTyped\);$/m.test(textOf(test)));
  return unchecked === undefined ? undefined : `test/${unchecked}.test.ts does not end with the test expectAllTyped`;
}

function problemElsewhere(mark: string, page: string, files: readonly RepoFile[]): string | undefined {
  if (mark === "not run") return undefined;
  const suite = /^run: (\w+)$/.exec(mark)?.[1];
  if (suite === undefined) return "add <!-- run: SUITE --> or <!-- not run --> after it";
  const isRead = files.some(({ path, text }) => path.startsWith(`test/${suite}/`) && text.includes(page));
  return isRead ? undefined : `test/${suite} does not read the page`;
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
