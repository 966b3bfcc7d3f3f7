import { Checker, type Environment } from "./check/checker.ts";
import { estimateCost } from "./check/cost.ts";
import { FunctionTable, type Overload } from "./check/functions.ts";
import type { Node } from "./check/node.ts";
import type { Type } from "./check/types.ts";
import { LISTS } from "./library/lists.ts";
import { NETWORK } from "./library/network.ts";
import { OPERATORS } from "./library/operators.ts";
import { SEMVERS } from "./library/semver.ts";
import { STANDARD } from "./library/standard.ts";
import { STRINGS } from "./library/strings.ts";
import { BUDGET_EXCEEDED, Evaluator } from "./evaluator.ts";
import { EvaluationError, type Value } from "./values/values.ts";
import { SourceError, describeSourceError } from "./syntax/problem.ts";
import { parse } from "./syntax/parser.ts";

const FUNCTIONS = new FunctionTable([...OPERATORS, ...STANDARD, ...STRINGS, ...LISTS, ...NETWORK, ...SEMVERS]);

/** Returns the built-in CEL and Kubernetes functions, extended with `overloads`. */
export function functionsWith(overloads: readonly Overload[]): FunctionTable {
  return FUNCTIONS.with(overloads);
}

/** A compiled expression. */
export interface Program {
  readonly node: Node;
  readonly type: Type;
  /** Declared variables that the expression references. */
  readonly variables: ReadonlySet<string>;
  /** Estimated worst-case cost, in cel-go units. Infinity if the inputs are unbounded. */
  readonly maxCost: number;
}

/** Compiles an expression. Returns a description of its first error if it is invalid. */
export function compile(source: string, environment: Environment): Program | string {
  try {
    const checker = new Checker(environment);
    const node = checker.check(parse(source));
    return { node, type: node.type, variables: checker.used, maxCost: estimateCost(node) };
  } catch (error) {
    if (error instanceof SourceError) return describeSourceError(source, error);
    throw error;
  }
}

export type Evaluation = { readonly cost: number } & (
  | { readonly value: Value }
  /** `isExhausted` is true if evaluation was aborted because it exceeded the cost budget. */
  | { readonly error: string; readonly isExhausted: boolean }
);

/** Evaluates a program with the given variable bindings. `budget` is the cost limit, in cel-go units. */
export function evaluate(program: Program, variables: ReadonlyMap<string, unknown>, budget: number): Evaluation {
  const evaluator = new Evaluator(variables, budget);
  try {
    const value = evaluator.evaluate(program.node);
    return { value, cost: evaluator.spent };
  } catch (error) {
    // A dyn value may contain elements of a type that the function does not support.
    if (error instanceof TypeError || error instanceof RangeError) {
      return { error: `no such overload: ${error.message}`, isExhausted: false, cost: evaluator.spent };
    }
    if (!(error instanceof EvaluationError)) throw error;
    return { error: error.message, isExhausted: error === BUDGET_EXCEEDED, cost: evaluator.spent };
  }
}
