import type { Column, PrinterOf, TimedCell } from "../schema/printer.ts";
import type { KubeObject } from "../schema/resource.ts";
import { ageCell } from "../values/age.ts";

/** A column definition with a function that computes its cell for each row. */
export interface ColumnOf<V> extends Column {
  readonly cell: (of: V) => TimedCell;
}

/** Converts objects of one kind to table rows. */
export interface Printer extends PrinterOf<KubeObject> {}

export function text<V>(name: string, description: string, cell: ColumnOf<V>["cell"]): ColumnOf<V> {
  return { name, type: "string", format: "", description, priority: 0, cell };
}

export function count<V>(name: string, description: string, cell: ColumnOf<V>["cell"]): ColumnOf<V> {
  return { name, type: "integer", format: "", description, priority: 0, cell };
}

export function flag<V>(name: string, description: string, cell: ColumnOf<V>["cell"]): ColumnOf<V> {
  return { name, type: "boolean", format: "", description, priority: 0, cell };
}

/** Returns a copy of the column that is shown only with `-o wide`. */
export function wide<V>(column: ColumnOf<V>): ColumnOf<V> {
  return { ...column, priority: 1 };
}

/** Column for the object's name. */
export const NAME: ColumnOf<KubeObject> = {
  ...text("Name", "Name of the object.", (object: KubeObject) => object.metadata.name),
  format: "name",
};
/** Column for the time since the object was created. */
export const AGE: ColumnOf<KubeObject> = text("Age", "Time since creation.", (object) =>
  ageCell(object.metadata.creationTimestamp),
);

/** Creation timestamp column, for kinds that kubectl prints without an Age column. */
export const CREATED_AT: ColumnOf<KubeObject> = {
  ...text("Created At", "Time of creation.", ({ metadata }: KubeObject) => metadata.creationTimestamp ?? ""),
  type: "date",
};

/** Returns a printer whose cells are computed directly from the object. */
export function printer<T extends KubeObject>(columns: readonly ColumnOf<T>[]): Printer {
  return {
    columns: columns.map(headerOf),
    cells: (object) => columns.map((column) => column.cell(object as T)),
  };
}

/** Returns the column definition that is sent to clients, without the cell function. */
export function headerOf<V>({ name, type, format, description, priority }: ColumnOf<V>): Column {
  return { name, type, format, description, priority };
}

/** Formats labels as `a=b,c=d`, sorted by key. Returns `<none>` if there are no labels. */
export function formatLabels(labels: Record<string, string> | undefined): string {
  const entries = Object.entries(labels ?? {}).toSorted(([a], [b]) => (a < b ? -1 : 1));
  return entries.length === 0 ? "<none>" : entries.map(([key, value]) => `${key}=${value}`).join(",");
}

export function orNone(value: string | undefined): string {
  return value ? value : "<none>";
}

/** Maximum number of entries shown in a cell; the rest appear as a count. */
const LISTED = 3;

export function listed(entries: readonly string[], empty = "<unset>"): string {
  if (entries.length === 0) return empty;
  const rest = entries.length - LISTED;
  return `${entries.slice(0, LISTED).join(",")}${rest > 0 ? ` + ${rest} more...` : ""}`;
}
