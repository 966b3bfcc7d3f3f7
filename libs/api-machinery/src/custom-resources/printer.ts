import {
  type CustomResourceColumnDefinition,
  type KubeObject,
  type PrinterOf,
  type TimedCell,
  ageCell,
  firstAt,
  parseJsonPath,
} from "@trireme/api";
import { isNumeric } from "@trireme/base";

const NAME = { name: "Name", type: "string", format: "name", description: "Name of the object.", priority: 0 };

/** Default column for CRDs without `additionalPrinterColumns`. */
const AGE: CustomResourceColumnDefinition = {
  name: "Age",
  type: "date",
  description: "Time since creation.",
  jsonPath: ".metadata.creationTimestamp",
};

/** Returns a table printer for a CRD's `additionalPrinterColumns`. */
export function printerOf(definitions: readonly CustomResourceColumnDefinition[] = [AGE]): PrinterOf<KubeObject> {
  const columns = definitions.map(({ jsonPath, type }) => ({ path: parseJsonPath(jsonPath), type }));
  return {
    columns: [
      NAME,
      ...definitions.map(({ name, type, format = "", description, jsonPath, priority = 0 }) => ({
        name,
        type,
        format,
        description: description ?? `Custom resource definition column (in JSONPath format): ${jsonPath}`,
        priority,
      })),
    ],
    cells: (object) => [
      object.metadata.name,
      ...columns.map(({ path, type }) => cellOf(type, path && firstAt(path, object))),
    ],
  };
}

/** Converts a value to a table cell. Returns null if it does not match the column type, as in Kubernetes. */
function cellOf(type: string, value: unknown): TimedCell {
  if (value === undefined) return null;
  switch (type) {
    case "integer":
      return typeof value === "number" ? Math.trunc(value) : typeof value === "bigint" ? value : null;
    case "number":
      return isNumeric(value) ? value : null;
    case "boolean":
      return typeof value === "boolean" ? value : null;
    case "date":
      return typeof value === "string" ? ageCell(value) : null;
    default:
      return typeof value === "object" ? JSON.stringify(value) : String(value);
  }
}
