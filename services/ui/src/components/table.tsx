import { useWindowVirtualizer } from "@tanstack/react-virtual";
import { type ReactNode, useMemo, useState } from "react";

type Layout = "optional" | "wrapped" | "figure" | "prose";

export interface Column<T> {
  readonly name: string;
  readonly cell: (row: T) => ReactNode;
  /** A CSS width. Columns without one share the rest. */
  readonly width?: string;
  readonly sortBy?: (row: T) => string | number;
  /**
   * On narrow screens, `optional` columns are left out, a `wrapped` one gets a line of its own, and those of `figure`
   * share a line. `prose` also gets its own, and may take several lines on any screen.
   */
  readonly className?: Layout | "number" | `number ${Layout}` | undefined;
}

interface TableProps<T> {
  readonly label: string;
  readonly columns: readonly Column<T>[];
  readonly rows: readonly T[];
  readonly keyOf: (row: T) => string;
}

/** As in the style sheet. */
const ROW_PX = 38;
/** Longer tables render only the rows near the viewport. */
const MAX_RENDERED = 100;
const collator = new Intl.Collator("en", { numeric: true });

export function Table<T>({ label, columns, rows, keyOf }: TableProps<T>) {
  const [order, setOrder] = useState<{ readonly name: string; readonly sign: 1 | -1 }>();
  const sorted = useMemo(() => {
    const sortBy = columns.find(({ name }) => name === order?.name)?.sortBy;
    if (sortBy === undefined) return rows;
    return rows.toSorted((a, b) => {
      const x = sortBy(a);
      const y = sortBy(b);
      return (
        order!.sign * (typeof x === "number" && typeof y === "number" ? x - y : collator.compare(String(x), String(y)))
      );
    });
  }, [rows, order]);
  const [body, setBody] = useState<HTMLElement | null>(null);
  const isVirtual = rows.length > MAX_RENDERED;
  const visible = useWindowVirtualizer({
    enabled: isVirtual,
    count: sorted.length,
    estimateSize: () => ROW_PX,
    overscan: 12,
    scrollMargin: isVirtual && body ? body.getBoundingClientRect().top + scrollY : 0,
  }).getVirtualItems();
  const [first, end] = isVirtual ? [visible[0]?.index ?? 0, (visible.at(-1)?.index ?? 0) + 1] : [0, rows.length];
  const spacer = (count: number): ReactNode =>
    count > 0 && <tr aria-hidden="true" style={{ height: count * ROW_PX }} />;
  return (
    <table className="table" aria-label={label} aria-rowcount={rows.length + 1}>
      <thead>
        <tr aria-rowindex={1}>
          {columns.map(({ name, width, sortBy, className }) => {
            const sign = order?.name === name ? order.sign : undefined;
            return (
              <th
                key={name}
                className={className}
                style={{ width }}
                aria-sort={sign && (sign > 0 ? "ascending" : "descending")}
              >
                {sortBy === undefined ? (
                  name
                ) : (
                  <button type="button" onClick={() => setOrder({ name, sign: sign === 1 ? -1 : 1 })}>
                    {name}
                  </button>
                )}
              </th>
            );
          })}
        </tr>
      </thead>
      <tbody ref={setBody}>
        {spacer(first)}
        {sorted.slice(first, end).map((row, i) => (
          <tr key={keyOf(row)} aria-rowindex={first + i + 2}>
            {columns.map(({ name, cell, className }) => (
              <td
                key={name}
                className={className}
                data-label={className === "wrapped" || className === "number figure" ? name : undefined}
              >
                {cell(row)}
              </td>
            ))}
          </tr>
        ))}
        {spacer(rows.length - end)}
      </tbody>
    </table>
  );
}

/** Returns the rows whose text has all words of the filter. */
export function filtered<T>(rows: readonly T[], filter: string, textOf: (row: T) => string): readonly T[] {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return rows;
  return rows.filter((row) => {
    const text = textOf(row).toLowerCase();
    return words.every((word) => text.includes(word));
  });
}
