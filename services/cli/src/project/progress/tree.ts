import { type Paint, painter, plainLine } from "../../colour.ts";
import { progressMode } from "../../progress.ts";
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
  /** Prints the final state in full. */
  finish(rows: readonly Row[]): void;
}

type Screen = Pick<NodeJS.WriteStream, "columns" | "rows" | "isTTY"> & { write(text: string): unknown };

const COLOURS = { ready: "green", starting: "yellow", waiting: "dim", failing: "red" } as const;

/** Shows the state of services: redrawn in place on a terminal, otherwise as one line per change. */
export function createTree(screen: Screen = process.stderr, mode = progressMode()): Tree {
  const paint = painter(screen);
  const printed = new Map<number, string>();
  let drawn: readonly string[] = [];
  const draw = (lines: readonly string[]): void => {
    if (lines.join() === drawn.join()) return;
    const erase = drawn.length === 0 ? "" : `\u001B[${drawn.length}F\u001B[J`;
    screen.write(`${erase}${lines.join("\n")}\n`);
    drawn = lines;
  };
  const printChanges = (rows: readonly Row[]): void => {
    for (const [i, row] of rows.entries()) {
      const log = row.log === undefined ? "" : ` | ${row.log}`;
      const plain = plainLine(`  ${row.name}: ${row.status} (${row.ready}/${row.desired})${log}`);
      const line = mode === "json" ? JSON.stringify({ type: "service", ...row }) : plain;
      const isNews = printed.has(i) ? printed.get(i) !== line : mode === "json" || row.phase !== "ready";
      if (isNews) screen.write(`${line}\n`);
      printed.set(i, line);
    }
  };
  return {
    update(rows) {
      if (mode !== "tty") return printChanges(rows);
      // Clip to the screen, because lines that wrap or scroll off cannot be erased.
      draw(formatTree(rows, paint, (screen.columns || 80) - 1).slice(0, (screen.rows || 24) - 1));
    },
    finish: (rows) => (mode === "json" ? printChanges(rows) : draw(formatTree(rows, paint, Infinity))),
  };
}

function formatTree(rows: readonly Row[], paint: Paint, columns: number): string[] {
  const width = Math.max(...rows.map(({ name }) => name.length));
  const line = (head: string, style: Parameters<Paint>[0], text: string): string =>
    head.slice(0, columns) + paint(style, plainLine(text).slice(0, Math.max(0, columns - head.length)));
  return [...Map.groupBy(rows, ({ namespace }) => namespace)].flatMap(([namespace, group]) => [
    line("", "bold", namespace),
    ...group.flatMap(({ name, ready, desired, phase, status, log }, i) => {
      const [branch, trunk] = i === group.length - 1 ? ["└─", "  "] : ["├─", "│ "];
      return [
        line(`${branch} ${name.padEnd(width)}  ${ready}/${desired}  `, COLOURS[phase], status),
        ...(log === undefined ? [] : [line(`${trunk}   `, "dim", `log: ${log}`)]),
      ];
    }),
  ]);
}
