/** An acknowledged write. The content of a file is its last row, from which the earlier ones are reachable. */
export interface Row {
  /** Increases with time, across all volumes. */
  readonly number: number;
  /** In milliseconds of virtual time. */
  readonly at: number;
  readonly previous: Rows;
}

/** Undefined is a file without rows. */
export type Rows = Row | undefined;

export function includes(rows: Rows, wanted: Rows): boolean {
  if (wanted === undefined) return true;
  let row = rows;
  while (row !== undefined && row.number > wanted.number) row = row.previous;
  return row === wanted;
}

export const describeRows = (rows: Rows): string => (rows === undefined ? "no rows" : `rows up to ${rows.number}`);
