import type { Token } from "./lexer.ts";

/** An element of a list, map or object literal. Optional elements (`?x`) are omitted if they have no value. */
export interface Entry {
  readonly key?: Expression;
  readonly value: Expression;
  readonly isOptional: boolean;
}

/** A parsed expression. `at` is the offset of its operator or name. */
export type Expression =
  | { readonly kind: "literal"; readonly value: NonNullable<Token["value"]> | null; readonly at: number }
  | { readonly kind: "identifier"; readonly name: string; readonly at: number }
  | {
      readonly kind: "select";
      readonly operand: Expression;
      readonly field: string;
      readonly isOptional: boolean;
      readonly at: number;
    }
  /** A function or method call. Operators are represented as calls to functions such as `_+_`. */
  | {
      readonly kind: "call";
      readonly target?: Expression;
      readonly name: string;
      readonly args: readonly Expression[];
      readonly at: number;
    }
  | { readonly kind: "list" | "map"; readonly entries: readonly Entry[]; readonly at: number }
  /** An initializer such as `Object.spec{replicas: 1}`. The keys of its entries are string literals. */
  | { readonly kind: "object"; readonly name: string; readonly entries: readonly Entry[]; readonly at: number };
