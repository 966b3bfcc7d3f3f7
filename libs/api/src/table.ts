import { AGE, NAME, printer } from "./behavior/column.ts";
import { behaviorOf } from "./behaviors.ts";
import { type Cell, type Column, type PrinterOf, cellsAt } from "./schema/printer.ts";
import type { KubeObject, Resource } from "./schema/resource.ts";

/** Response for `Accept: application/json;as=Table`. The caller adds resourceVersion and continue to `metadata`. */
export interface Table {
  kind: "Table";
  apiVersion: "meta.k8s.io/v1" | "meta.k8s.io/v1beta1";
  metadata: { resourceVersion?: string; continue?: string; remainingItemCount?: number };
  columnDefinitions: readonly Column[];
  rows: { cells: Cell[]; object?: unknown }[];
}

/**
 * Table rendering options. `now` is in epoch milliseconds. `includeObject` controls how much of each object is embedded
 * in its row (default: `Metadata`). `shown` converts an object to the served version.
 */
interface TableOptions {
  readonly now: number;
  readonly includeObject?: "None" | "Metadata" | "Object";
  readonly shown?: (object: KubeObject) => KubeObject;
}

/** Converts objects to a Table. Also supports subresource kinds such as Scale. */
export function tableFor<T extends KubeObject>(
  resource: Pick<Resource<T>, "group" | "kind" | "phantom" | "custom">,
  objects: readonly T[],
  options: TableOptions,
): Table {
  const printer = printerFor(resource);
  const rows = objects.map((printed) => {
    const cells = cellsAt(printer.cells(printed), options.now);
    const object = options.shown?.(printed) ?? printed;
    switch (options.includeObject ?? "Metadata") {
      case "None":
        return { cells };
      case "Object":
        return { cells, object };
      case "Metadata": {
        const { metadata } = object;
        return { cells, object: { kind: "PartialObjectMetadata", apiVersion: "meta.k8s.io/v1", metadata } };
      }
    }
  });
  return {
    kind: "Table",
    apiVersion: "meta.k8s.io/v1",
    metadata: {},
    columnDefinitions: printer.columns,
    rows,
  };
}

export function printerFor(resource: Pick<Resource, "group" | "kind" | "custom">): PrinterOf<KubeObject> {
  return resource.custom?.printer ?? behaviorOf(resource).printer ?? plainPrinter;
}

const plainPrinter = printer([NAME, AGE]);
