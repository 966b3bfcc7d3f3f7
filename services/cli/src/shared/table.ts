import { printable } from "./colour.ts";

/** Formats rows as a table with aligned columns and without control characters. The first row is the header. */
export function formatTable(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, i) => Math.max(...rows.map((row) => (row[i] ?? "").length)));
  return rows
    .map(
      (row) =>
        `${row
          .map((cell, i) =>
            printable(cell)
              .replaceAll("\n", " ")
              .padEnd(widths[i] ?? 0),
          )
          .join("   ")
          .trimEnd()}\n`,
    )
    .join("");
}
