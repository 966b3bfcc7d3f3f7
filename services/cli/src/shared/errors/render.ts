import { type Paint, printable } from "../colour.ts";
import { CATALOGUE } from "./catalogue.ts";
import { type Problem, type SourcePlace, formatPlace } from "./problem.ts";

/** Number of lines before and after the marked one. */
const CONTEXT_LINES = 2;
/** Maximum number of characters of a source line. A JSON manifest may be a single line. */
const MAX_WIDTH = 100;
const INDENT = " ".repeat("  cause: ".length);

/** Formats a problem as human-readable text. The script `tri` prints a similar format. */
export function renderProblem({ id, message, place, fix }: Problem, paint: Paint): string {
  const row = (label: string, text: string): string =>
    `  ${paint("cyan", `${label}:`.padEnd(6))} ${text.split("\n").map(withVisibleTabs).join(`\n${INDENT}`)}`;
  return [
    `${paint(["bold", "red"], `error[${id}]`)}: ${paint("bold", CATALOGUE[id].title)}`,
    ...(place === undefined ? [] : [row("place", formatPlace(place))]),
    ...(typeof place === "object" ? excerpt(place, paint) : []),
    row("cause", message),
    row("fix", fix ?? CATALOGUE[id].fix),
    row("more", `tri explain ${id}`),
    "",
  ].join("\n");
}

/** Formats a problem as one line of `--progress json`. */
export function renderJson({ id, message, place, fix = CATALOGUE[id].fix }: Problem, outcome?: string): string {
  const source = typeof place === "object" ? { file: place.file, line: place.line, column: place.column } : {};
  const at = place === undefined ? {} : { place: formatPlace(place), ...source };
  return `${JSON.stringify({ type: "error", id, ...at, cause: message, fix, outcome })}\n`;
}

function excerpt({ text = "", line, column, length }: SourcePlace, paint: Paint): string[] {
  if (text === "") return [];
  const lines = text.split(/\r?\n/);
  if (lines.length > line && lines.at(-1) === "") lines.pop();
  const first = Math.max(1, line - CONTEXT_LINES);
  const skipped = column > MAX_WIDTH ? column - MAX_WIDTH / 2 : 0;
  const gutter = (label: string): string => paint("dim", `${label.padStart(INDENT.length - 1)} |`);
  return lines.slice(first - 1, line + CONTEXT_LINES).flatMap((whole, i) => {
    const shown = whole.slice(skipped, skipped + MAX_WIDTH);
    const row = `${gutter(String(first + i))} ${withVisibleTabs(shown)}`.trimEnd();
    if (first + i !== line) return [row];
    const offset = Math.max(0, column - 1 - skipped);
    const rest = shown.slice(offset);
    const width = Math.max(1, Math.min(rest.length, length ?? rest.search(/:?(?:\s|$)/)));
    return [row, `${gutter("")} ${" ".repeat(offset)}${paint(["bold", "red"], "^".repeat(width))}`];
  });
}

/** Also prevents files and servers from sending escape sequences to the terminal. */
function withVisibleTabs(text: string): string {
  return printable(text).replaceAll("\t", "→");
}
