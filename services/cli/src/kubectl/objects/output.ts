import type { KubeObject } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { InvalidArgumentError, Option } from "commander";
import { stringify } from "yaml";
import { printable } from "../../shared/colour.ts";
import { formatTable } from "../../shared/table.ts";
import { compileTemplate } from "./json-template.ts";
import { type Target, nameOf } from "./resolve.ts";

export { printable };

/** The value of `-o`. */
export type Output = "table" | "wide" | "name" | "json" | "yaml" | `jsonpath=${string}`;

export interface OutputOptions {
  readonly output: Output;
  /** False after `--no-headers`. */
  readonly headers?: boolean;
}

const FORMATS = "table, wide, json, yaml, name or jsonpath=TEMPLATE";
const JSONPATH = "jsonpath=";

/** Returns the option `-o`. Its value is validated before any request is sent. */
export function outputOption(): Option {
  return new Option("-o, --output <format>", FORMATS).default("table").argParser((given) => {
    const text = given.replace(/^=/, "");
    if (!/^(?:table|wide|name|json|yaml|jsonpath=.+)$/s.test(text))
      throw new InvalidArgumentError(`must be ${FORMATS}`);
    try {
      if (text.startsWith(JSONPATH)) compileTemplate(text.slice(JSONPATH.length));
    } catch (thrown) {
      throw new InvalidArgumentError(errorFrom(thrown).message);
    }
    return text;
  });
}

export function isTable(output: Output): boolean {
  return output === "table" || output === "wide";
}

/** Formats objects in a format other than a table: as a List, unless a single object was requested by name. */
export function formatObjects(targets: readonly Target[], output: Output, isSingle = false): string {
  if (output === "name") return targets.map((target) => `${nameOf(target)}\n`).join("");
  const items = targets.map(({ object }) => withoutManagedFields(object));
  const value = isSingle ? items[0] : { apiVersion: "v1", kind: "List", metadata: {}, items };
  if (output.startsWith(JSONPATH)) return compileTemplate(output.slice(JSONPATH.length))(value);
  return output === "json" ? `${JSON.stringify(value, null, 2)}\n` : formatYaml(value);
}

/** Formats the objects of a watch, each as a document of its own. */
export function formatStream(targets: readonly Target[], output: Output): string {
  return targets.map((target) => (output === "yaml" ? "---\n" : "") + formatObjects([target], output, true)).join("");
}

/** Kubernetes reads YAML 1.1, in which strings such as `no` need quotes. */
export function formatYaml(value: unknown): string {
  return stringify(value, { compat: "yaml-1.1", lineWidth: 0, indentSeq: false, aliasDuplicateObjects: false });
}

function withoutManagedFields({ apiVersion, kind, metadata, ...rest }: KubeObject): object {
  return { apiVersion, kind, metadata: { ...metadata, managedFields: undefined }, ...rest };
}

/** Formats a table whose first row is the header. */
export function formatRows(
  rows: readonly (readonly string[])[],
  { headers = true }: Partial<OutputOptions> = {},
): string {
  return formatTable(rows.slice(headers ? 0 : 1));
}

/** Returns a function that prints a table in parts, each passed with the header. Columns never become narrower. */
export function rowPrinter({ headers = true }: OutputOptions): (rows: readonly (readonly string[])[]) => void {
  const widths: number[] = [];
  return (rows) => {
    const isFirst = widths.length === 0;
    for (const row of rows) for (const [i, cell] of row.entries()) widths[i] = Math.max(widths[i] ?? 0, cell.length);
    const padded = rows.map((row) => row.map((cell, i) => cell.padEnd(widths[i] ?? 0)));
    process.stdout.write(formatRows(padded, { headers: headers && isFirst }));
  };
}

export function printLine(line: string): void {
  process.stdout.write(`${printable(line)}\n`);
}

/** Runs a preparation whose output is not part of the command's result. */
export async function printingNotes<T>(work: () => Promise<T>): Promise<T> {
  const write = process.stdout.write.bind(process.stdout);
  process.stdout.write = process.stderr.write.bind(process.stderr);
  return work().finally(() => (process.stdout.write = write));
}

/** Prints a line that is not part of a command's result. */
export function printNote(line: string): void {
  process.stderr.write(`${printable(line)}\n`);
}
