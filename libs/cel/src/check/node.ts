import type { Value } from "../values/values.ts";
import type { Overload } from "./functions.ts";
import type { Type } from "./types.ts";

export type Macro =
  | "all"
  | "exists"
  | "existsOne"
  | "filter"
  | "map"
  | "transformMap"
  | "transformMapEntry"
  | "sortBy"
  | "optMap"
  | "optFlatMap";

export interface CheckedEntry {
  readonly key?: Node;
  readonly value: Node;
  readonly isOptional: boolean;
}

/** A type-checked AST node, ready for evaluation. */
export type Node = { readonly type: Type } & (
  | { readonly op: "constant"; readonly value: Value }
  | { readonly op: "variable"; readonly name: string }
  /** Reads a field. `mode` "test" is `has(x.y)`, and "optional" is `x.?y`. */
  | { readonly op: "field"; readonly mode: "get" | "test" | "optional"; readonly operand: Node; readonly key: string }
  /** A function call. If `isDynamic` is set, the overload is resolved at runtime from the argument types. */
  | {
      readonly op: "call";
      readonly name: string;
      readonly overloads: readonly Overload[];
      readonly isDynamic: boolean;
      readonly args: readonly Node[];
    }
  | { readonly op: "and" | "or" | "conditional"; readonly args: readonly Node[] }
  | { readonly op: "list" | "map"; readonly entries: readonly CheckedEntry[] }
  /** Runs `body` for each element for which `filter` is true. With two variables, the first is the index or key. */
  | {
      readonly op: "fold";
      readonly macro: Macro;
      readonly range: Node;
      readonly variables: readonly { readonly name: string; readonly type: Type }[];
      readonly filter?: Node;
      readonly body: Node;
    }
);
