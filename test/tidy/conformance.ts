import { dirname, join, normalize } from "node:path";
import type { RepoFile, Violation } from "./repo.ts";

const LINK = /\[((?:\\.|[^\]\\])+)\]\(([^)\s]+)\)(?= +\|$)/gm;

/** Checks the test links in a table's last column, and reports those whose file does not contain the named test. */
export function checkNamedTests(table: RepoFile, files: readonly RepoFile[]): Violation[] {
  const texts = new Map(files.map(({ path, text }) => [path, text]));
  const out: Violation[] = [];
  for (const [, label, link] of table.text.matchAll(LINK)) {
    const name = label!.replaceAll(/\\(.)/g, "$1");
    const text = texts.get(normalize(join(dirname(table.path), link!)));
    if (text?.includes(name) === true) continue;
    out.push({ path: table.path, rule: "named tests", message: `${link} has no test "${name}"` });
  }
  return out;
}
