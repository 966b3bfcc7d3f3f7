import type { RepoFile, Violation } from "./repo.ts";

/** The document that explains the labels of guarantees, faults, known bugs and attacks. */
export const LABELS_PATH = "test/guarantees/README.md";

/** A label such as S7 or B13, but not part of a version, path, time or number. */
const LABEL = /(?<![\w./:#-])[ABCDFLNSTW]\d{1,2}(?![\w/-]|[.:]\d)/g;

/** OSI layer names, which would otherwise match as labels. */
const NOT_LABELS = new Set(["L3", "L4", "L7"]);

const COMMENT_OR_STRING = /\/\*[\s\S]*?\*\/|\/\/.*|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\]|\\.)*`/g;

/** Returns the labels defined in the first column of the document's tables. */
export function definedLabels(document: string): ReadonlySet<string> {
  return new Set([...document.matchAll(/^\| ([A-Z]\d{1,2}) /gm)].map((match) => match[1]!));
}

/** Reports undefined labels used in comments, strings and documents. */
export function checkLabels(file: RepoFile, defined: ReadonlySet<string>): Violation[] {
  if (!/\.(ts|md|txt)$/.test(file.path) || file.path.startsWith("test/tidy/")) return [];
  const text = /\.tsx?$/.test(file.path) ? (file.text.match(COMMENT_OR_STRING) ?? []).join("\n") : file.text;
  const cited = new Set(text.match(LABEL));
  return [...cited]
    .filter((label) => !defined.has(label) && !NOT_LABELS.has(label))
    .map((label) => ({ path: file.path, rule: "labels", message: `${label} is not explained in ${LABELS_PATH}` }));
}
