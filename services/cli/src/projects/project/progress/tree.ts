import { type Paint, painter, plainLine } from "../../../shared/colour.ts";
import { createProgress, isVerbose, progressMode } from "../../../shared/progress.ts";
import { type Phase } from "@trireme/release";

/** One service in the tree. */
export interface Row {
  readonly namespace: string;
  readonly name: string;
  readonly phase: Phase;
  readonly ready: number;
  readonly desired: number;
  readonly status: string;
  /** Only in JSON. As text, the URLs are printed once they respond. */
  readonly urls: readonly string[];
  /** The last log line of a container that does not start. */
  readonly log?: string | undefined;
}

export interface Tree {
  update(rows: readonly Row[]): void;
  /** Prints the final state in full. `outcome` follows the name of the project. */
  finish(rows: readonly Row[], outcome?: string): void;
  /** Ends the display after a failure, whose error describes the state. */
  abandon(rows: readonly Row[]): void;
}

type Screen = Pick<NodeJS.WriteStream, "columns" | "rows" | "isTTY"> & { write(text: string): unknown };

const COLOURS = { ready: "green", starting: "yellow", waiting: "dim", failing: "red" } as const;

/** Shows the state of services: redrawn in place on a terminal, otherwise as the ticks of a slow task. */
export function createTree(screen: Screen = process.stderr, mode = progressMode()): Tree {
  const paint = painter(screen);
  const { tick } = createProgress((text) => screen.write(text));
  const printed = new Map<number, string>();
  let drawn: readonly string[] = [];
  const draw = (lines: readonly string[]): void => {
    if (lines.join() === drawn.join()) return;
    const erase = drawn.length === 0 ? "" : `\u001B[${drawn.length}F\u001B[J`;
    screen.write(`${erase}${lines.map((line) => `${line}\n`).join("")}`);
    drawn = lines;
  };
  const printChanges = (rows: readonly Row[]): void => {
    for (const [i, row] of rows.entries()) {
      const log = row.log === undefined ? "" : ` | ${row.log}`;
      const plain = plainLine(`  ${describeRow(row)}${log}`);
      const line = mode === "json" ? JSON.stringify({ type: "service", ...row }) : plain;
      const isNews = printed.has(i) ? printed.get(i) !== line : mode === "json" || row.phase !== "ready";
      if (isNews) screen.write(`${line}\n`);
      printed.set(i, line);
    }
  };
  const finish: Tree["finish"] = (rows, outcome) => {
    if (mode === "json") return printChanges(rows);
    tick();
    draw(formatTree(rows, paint, Infinity, outcome));
  };
  let waiting = "";
  return {
    update(rows) {
      // Clip to the screen, because lines that wrap or scroll off cannot be erased.
      if (mode === "tty")
        return draw(formatTree(rows, paint, (screen.columns || 80) - 1).slice(0, (screen.rows || 24) - 1));
      if (mode === "json" || isVerbose()) return printChanges(rows);
      const state = rows.flatMap((row) => (row.phase === "ready" ? [] : describeRow(row))).join("; ");
      if (state !== waiting) tick((waiting = state) || undefined);
    },
    finish,
    abandon: (rows) => finish(mode === "json" || isVerbose() ? rows : []),
  };
}

const describeRow = ({ name, status, ready, desired }: Row): string => `${name}: ${status} (${ready}/${desired})`;

function formatTree(rows: readonly Row[], paint: Paint, columns: number, outcome?: string): string[] {
  const width = Math.max(...rows.map(({ name }) => name.length));
  const line = (head: string, style: Parameters<Paint>[0], text: string): string =>
    head.slice(0, columns) + paint(style, plainLine(text).slice(0, Math.max(0, columns - head.length)));
  return [...Map.groupBy(rows, ({ namespace }) => namespace)].flatMap(([namespace, group]) => [
    line("", "bold", outcome ? `${namespace}: ${outcome}` : namespace),
    ...group.flatMap(({ name, ready, desired, phase, status, log }, i) => {
      const [branch, trunk] = i === group.length - 1 ? ["└─", "  "] : ["├─", "│ "];
      return [
        line(`${branch} ${name.padEnd(width)}  ${ready}/${desired}  `, COLOURS[phase], status),
        ...(log === undefined ? [] : [line(`${trunk}   `, "dim", `log: ${log}`)]),
      ];
    }),
  ]);
}
