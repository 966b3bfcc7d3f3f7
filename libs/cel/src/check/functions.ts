import type { Value } from "../values/values.ts";
import type { Type } from "./types.ts";

/** Charges `cost` against the evaluation's budget. Throws once the budget is exceeded. */
export type Spend = (cost: number) => void;

/**
 * One signature of a function. For a method, the first argument is the receiver.
 *
 * `cost` computes the cost of a call from its argument sizes, in cel-go units (about 50 ns), and defaults to 1. It is
 * used both for static estimation and at runtime. `size` computes the maximum result size. `run` receives the argument
 * sizes only if `cost` is set.
 */
export interface Overload {
  readonly name: string;
  readonly isMethod: boolean;
  readonly parameters: readonly Type[];
  readonly result: Type;
  // Arguments have the types of the parameters, which TypeScript cannot express here.
  // oxlint-disable-next-line typescript/no-explicit-any
  readonly run: (args: any, spend: Spend, sizes: readonly number[]) => Value;
  readonly cost?: (sizes: readonly number[]) => number;
  readonly size?: (sizes: readonly number[]) => number;
  /** Additional runtime cost for functions that are slower here than in Go. Does not affect the estimate. */
  readonly delay?: number;
  /** Whether only calls with a dyn argument may use this signature. */
  readonly isDynamicOnly?: boolean;
}

/** Adds a runtime cost to functions that are slower here than in Go. */
export function delayed(delay: number, overloads: readonly Overload[]): Overload[] {
  return overloads.map((overload) => ({ ...overload, delay }));
}

type Costs = Pick<Overload, "cost" | "size">;

/** Declares a function. Names may have a namespace, as in `sets.contains`. */
export function define(
  name: string,
  parameters: readonly Type[],
  result: Type,
  run: Overload["run"],
  costs: Costs = {},
): Overload {
  return { name, isMethod: false, parameters, result, run, ...costs };
}

/** Declares a method. The first parameter is the receiver. */
export function method(
  name: string,
  parameters: readonly Type[],
  result: Type,
  run: Overload["run"],
  costs: Costs = {},
): Overload {
  return { name, isMethod: true, parameters, result, run, ...costs };
}

/** Returns the cost of scanning a string of the given length once. */
export const readText = (size: number): number => Math.ceil(size * 0.1);

/** Costs for a function that scans its first argument once and returns a string no longer than that argument. */
export const READS_TEXT: Costs = { cost: ([size = 0]) => readText(size), size: ([size = 0]) => size };

/** Cost of a regex match: proportional to the product of input and pattern length. */
export const MATCHES_TEXT: Costs = {
  cost: ([text = 0, pattern = 0]) => readText(text + 1) * Math.ceil(pattern * 0.25),
  size: ([size = 0]) => size,
};

/** Registry of CEL function overloads, indexed by name. */
export class FunctionTable {
  private readonly byName: ReadonlyMap<string, readonly Overload[]>;

  constructor(overloads: readonly Overload[]) {
    this.byName = Map.groupBy(overloads, ({ name }) => name);
  }

  /** Returns the function or method overloads with the given name. */
  find(name: string, isMethod: boolean): readonly Overload[] {
    return (this.byName.get(name) ?? []).filter((overload) => overload.isMethod === isMethod);
  }

  with(overloads: readonly Overload[]): FunctionTable {
    return new FunctionTable([...[...this.byName.values()].flat(), ...overloads]);
  }
}
