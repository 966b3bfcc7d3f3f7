/** A table column definition. Clients show priority 1 columns only with `-o wide`. */
export interface Column {
  readonly name: string;
  /** The OpenAPI type of the column's values, such as `string`. */
  readonly type: string;
  readonly format: string;
  readonly description: string;
  readonly priority: number;
}

/** A table cell. Null if a custom resource has no value for the column. */
export type Cell = string | number | bigint | boolean | null;

/** A cell, or its function of the time in epoch milliseconds. It stays valid as long as its object is unchanged. */
export type TimedCell = Cell | ((now: number) => Cell);

export function cellsAt(cells: readonly TimedCell[], now: number): Cell[] {
  return cells.map((cell) => (typeof cell === "function" ? cell(now) : cell));
}

/** Converts objects of one kind to table rows. */
export interface PrinterOf<T> {
  readonly columns: readonly Column[];
  cells(object: T): TimedCell[];
}
