import type { Expression } from "../syntax/expression.ts";
import { SourceError } from "../syntax/problem.ts";
import type { Macro, Node } from "./node.ts";
import { BOOL, DYN, INT, type Type, formatType, listOf, mapOf, optionalOf } from "./types.ts";

/** The subset of the type checker that macros use. */
export interface ExpressionChecker {
  check(expression: Expression): Node;
  within(variables: readonly { readonly name: string; readonly type: Type }[], expression: Expression): Node;
  expectBool(node: Node, expression: Expression): Node;
  select(expression: Expression & { readonly kind: "select" }, mode: "test"): Node;
}

type Call = Expression & { readonly kind: "call" };

/** Signature of a comprehension macro: its iteration variables, optionally followed by a filter. */
interface Shape {
  readonly macro: Macro;
  readonly variables: 1 | 2;
  readonly hasFilter?: boolean;
}

const SHAPES: ReadonlyMap<string, Shape> = new Map<string, Shape>([
  ["all/2", { macro: "all", variables: 1 }],
  ["all/3", { macro: "all", variables: 2 }],
  ["exists/2", { macro: "exists", variables: 1 }],
  ["exists/3", { macro: "exists", variables: 2 }],
  ["exists_one/2", { macro: "existsOne", variables: 1 }],
  ["exists_one/3", { macro: "existsOne", variables: 2 }],
  ["existsOne/2", { macro: "existsOne", variables: 1 }],
  ["existsOne/3", { macro: "existsOne", variables: 2 }],
  ["filter/2", { macro: "filter", variables: 1 }],
  ["map/2", { macro: "map", variables: 1 }],
  ["map/3", { macro: "map", variables: 1, hasFilter: true }],
  ["transformList/3", { macro: "map", variables: 2 }],
  ["transformList/4", { macro: "map", variables: 2, hasFilter: true }],
  ["transformMap/3", { macro: "transformMap", variables: 2 }],
  ["transformMap/4", { macro: "transformMap", variables: 2, hasFilter: true }],
  ["transformMapEntry/3", { macro: "transformMapEntry", variables: 2 }],
  ["transformMapEntry/4", { macro: "transformMapEntry", variables: 2, hasFilter: true }],
  ["sortBy/2", { macro: "sortBy", variables: 1 }],
  ["optMap/2", { macro: "optMap", variables: 1 }],
  ["optFlatMap/2", { macro: "optFlatMap", variables: 1 }],
]);

/** Type-checks a macro call. Returns undefined if the call is not a macro. */
export function checkMacro(checker: ExpressionChecker, call: Call): Node | undefined {
  const { name, target, args, at } = call;
  if (target === undefined) {
    if (name !== "has" || args.length !== 1) return undefined;
    const [arg] = args;
    if (arg!.kind !== "select") throw new SourceError("invalid argument to has() macro", at);
    return checker.select(arg!, "test");
  }
  const shape = SHAPES.get(`${name}/${args.length}`);
  return shape === undefined ? undefined : checkFold(checker, call, shape);
}

function checkFold(checker: ExpressionChecker, { target, args }: Call, shape: Shape): Node {
  const { macro } = shape;
  const range = checker.check(target!);
  const names = args.slice(0, shape.variables).map((arg) => {
    if (arg.kind === "identifier") return arg.name;
    throw new SourceError("argument must be a simple name", arg.at);
  });
  const types = macro.startsWith("opt")
    ? [optionalValue(range, target!)]
    : elementTypes(range.type, shape.variables, target!);
  const variables = names.map((name, index) => ({ name, type: types[index]! }));
  const rest = args.slice(shape.variables);
  const check = (index: number): Node => checker.within(variables, rest[index]!);
  const filter = shape.hasFilter ? checker.expectBool(check(0), rest[0]!) : undefined;
  const last = rest.length - 1;
  const body = check(last);
  if (["all", "exists", "existsOne", "filter"].includes(macro)) checker.expectBool(body, rest[last]!);
  const type = resultType(macro, range, variables[0]!.type, body, rest[last]!);
  return { op: "fold", macro, range, variables, ...(filter === undefined ? {} : { filter }), body, type };
}

function optionalValue({ type }: Node, { at }: Expression): Type {
  if (type.kind === "optional") return type.of![0]!;
  if (type.kind === "dyn") return DYN;
  throw new SourceError(`expected type 'optional_type' but found '${formatType(type)}'`, at);
}

function elementTypes(type: Type, count: number, { at }: Expression): Type[] {
  if (type.kind === "list") return count === 1 ? [type.of![0]!] : [INT, type.of![0]!];
  if (type.kind === "map") return [...type.of!];
  if (type.kind === "dyn") return [DYN, DYN];
  const reason = "cannot be range of a comprehension (must be list, map, or dynamic)";
  throw new SourceError(`expression of type '${formatType(type)}' ${reason}`, at);
}

function resultType(macro: Macro, range: Node, element: Type, body: Node, { at }: Expression): Type {
  switch (macro) {
    case "all":
    case "exists":
    case "existsOne":
      return BOOL;
    case "filter":
      return listOf(element);
    case "sortBy":
      return range.type;
    case "map":
      return listOf(body.type);
    case "transformMap":
      return mapOf(range.type.kind === "map" ? element : INT, body.type);
    case "transformMapEntry":
      if (body.type.kind === "map") return body.type;
      throw new SourceError(`expected type 'map' but found '${formatType(body.type)}'`, at);
    case "optMap":
      return optionalOf(body.type);
    case "optFlatMap":
      return body.type;
  }
}
