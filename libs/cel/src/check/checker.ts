import type { Entry, Expression } from "../syntax/expression.ts";
import { SourceError } from "../syntax/problem.ts";
import { identityOperator } from "./identity.ts";
import { EvaluationError, TypeValue, type Value, typeNameOf } from "../values/values.ts";
import type { FunctionTable, Overload } from "./functions.ts";
import { type ExpressionChecker, checkMacro } from "./macros.ts";
import type { Node } from "./node.ts";
import {
  BOOL,
  BYTES,
  type Bindings,
  DOUBLE,
  DYN,
  INT,
  NULL,
  STRING,
  TYPE,
  type Type,
  UINT,
  UNKNOWN,
  commonType,
  formatType,
  isAssignable,
  listOf,
  mapOf,
  optionalOf,
  parameter,
  resolve,
} from "./types.ts";

/** Type names that can be used as values, as in `type(x) == int`. */
const TYPE_VALUES: ReadonlyMap<string, string> = new Map(
  ["bool", "int", "uint", "double", "string", "bytes", "list", "map", "null_type", "type"]
    .concat("google.protobuf.Timestamp", "google.protobuf.Duration", "optional_type", "net.IP", "net.CIDR")
    .concat("kubernetes.URL", "kubernetes.Quantity", "kubernetes.Semver", "kubernetes.NamedFormat")
    .map((name) => [name, name]),
);

const LITERAL_TYPES: ReadonlyMap<string, Type> = new Map([
  ["bool", BOOL],
  ["int", INT],
  ["uint", UINT],
  ["double", DOUBLE],
  ["string", STRING],
  ["bytes", BYTES],
  ["null_type", NULL],
]);

/** Bounds the recursion of all later steps. The parser's limits for nesting and for chains multiply. */
const MAX_HEIGHT = 500;
/** Bounds the work on one type, which each `.map(x, {x: x})` doubles. Schemas declare smaller ones. */
const MAX_TYPE_PARTS = 256;
/** No function or type has more parts in its name. */
const MAX_NAME_PARTS = 8;

/** The variables, functions and types that are available to expressions. */
export interface Environment {
  readonly variables: ReadonlyMap<string, Type>;
  readonly functions: FunctionTable;
  /** Returns the object type that `name{...}` creates, if there is one. */
  readonly typeNamed?: (name: string) => Type | undefined;
}

/** Type checker for CEL expressions. Throws a {@link SourceError} on the first error. */
export class Checker implements ExpressionChecker {
  /** Declared variables that the expression references. */
  readonly used = new Set<string>();
  private readonly functions: FunctionTable;
  private readonly typeNamed: Environment["typeNamed"];
  /** Whether list and map literals may mix element types, which is allowed in `format` arguments. */
  private allowsMixed = false;
  private depth = 0;
  private readonly scopes: ReadonlyMap<string, Type>[];

  constructor({ variables, functions, typeNamed }: Environment) {
    this.typeNamed = typeNamed;
    this.functions = functions;
    this.scopes = [variables];
  }

  check(expression: Expression): Node {
    const { at } = expression;
    if (++this.depth > MAX_HEIGHT) throw new SourceError(`expression recursion limit exceeded: ${MAX_HEIGHT}`, at);
    const node = this.nodeOf(expression);
    if (countParts(node.type) > MAX_TYPE_PARTS) throw new SourceError("the type of the expression is too complex", at);
    this.depth--;
    return node;
  }

  private nodeOf(expression: Expression): Node {
    switch (expression.kind) {
      case "literal": {
        const { value } = expression;
        return { op: "constant", value: value as Value, type: LITERAL_TYPES.get(typeNameOf(value))! };
      }
      case "identifier":
        return this.identifier(expression.name, expression.at);
      case "select":
        return this.select(expression, expression.isOptional ? "optional" : "get");
      case "list":
        return this.list(expression.entries);
      case "map":
        return this.map(expression.entries);
      case "object":
        return this.object(expression);
      case "call":
        return this.call(expression);
    }
  }

  /** Type-checks an expression with additional variables in scope. */
  within(variables: readonly { readonly name: string; readonly type: Type }[], expression: Expression): Node {
    this.scopes.push(new Map(variables.map(({ name, type }) => [name, type])));
    const node = this.check(expression);
    this.scopes.pop();
    return node;
  }

  /** Throws unless the node's type is assignable to bool. */
  expectBool(node: Node, { at }: Expression): Node {
    if (isAssignable(node.type, BOOL, new Map())) return node;
    throw new SourceError(`expected type 'bool' but found '${formatType(node.type)}'`, at);
  }

  private variable(name: string): Type | undefined {
    return this.scopes.findLast((scope) => scope.has(name))?.get(name);
  }

  private identifier(name: string, at: number): Node {
    const type = this.variable(name);
    if (type !== undefined) {
      if (this.scopes.findLastIndex((scope) => scope.has(name)) === 0) this.used.add(name);
      return { op: "variable", name, type };
    }
    if (TYPE_VALUES.has(name)) return { op: "constant", value: new TypeValue(name), type: TYPE };
    throw new SourceError(`undeclared reference to '${name}' (in container '')`, at);
  }

  select(expression: Expression & { kind: "select" }, mode: "get" | "test" | "optional"): Node {
    const qualified = qualifiedName(expression);
    if (
      qualified !== undefined &&
      TYPE_VALUES.has(qualified) &&
      this.variable(qualified.split(".")[0]!) === undefined
    ) {
      return { op: "constant", value: new TypeValue(qualified), type: TYPE };
    }
    const { field, at } = expression;
    // A variable may have a qualified name, such as `authorizer.requestResource`.
    if (mode === "get" && qualified !== undefined && this.variable(qualified) !== undefined) {
      return this.identifier(qualified, at);
    }
    const operand = this.check(expression.operand);
    // Selecting a field on an optional value yields an optional.
    const isOptional = operand.type.kind === "optional";
    const { type, key } = fieldOf(isOptional ? operand.type.of![0]! : operand.type, field, at);
    if (mode === "test") return { op: "field", mode, operand, key, type: BOOL };
    const isAbsentable = isOptional || mode === "optional";
    const result = isAbsentable && type.kind !== "optional" ? optionalOf(type) : type;
    return { op: "field", mode: isAbsentable ? "optional" : "get", operand, key, type: result };
  }

  /** Returns the common element type of a list or map literal. Kubernetes requires homogeneous literals. */
  private common(nodes: readonly (readonly [Node, Expression])[]): Type {
    let common: Type | undefined;
    for (const [{ type }, { at }] of nodes) {
      common ??= type;
      if (!isAssignable(type, common, new Map())) {
        if (this.allowsMixed) return DYN;
        throw new SourceError(`expected type '${formatType(common)}' but found '${formatType(type)}'`, at);
      }
      common = commonType(common, type);
    }
    return common ?? UNKNOWN;
  }

  private entry({ value, isOptional }: Entry): Node {
    const node = this.check(value);
    if (!isOptional || node.type.kind === "optional" || node.type.kind === "dyn") return node;
    throw new SourceError(`expected type 'optional_type' but found '${formatType(node.type)}'`, value.at);
  }

  private list(entries: readonly Entry[]): Node {
    const values = entries.map((entry) => ({ value: this.entry(entry), isOptional: entry.isOptional }));
    const type = listOf(this.common(values.map((item, index) => [unwrapped(item), entries[index]!.value])));
    const constants = values.flatMap(({ value }) => (value.op === "constant" ? [value.value] : []));
    // Constant-fold a list whose elements are all constants.
    if (constants.length === values.length) return { op: "constant", value: constants, type };
    return { op: "list", entries: values, type };
  }

  private map(entries: readonly Entry[]): Node {
    const checked = entries.map((entry) => ({
      key: this.check(entry.key!),
      value: this.entry(entry),
      isOptional: entry.isOptional,
    }));
    const key = this.common(checked.map((item, index) => [item.key, entries[index]!.key!]));
    const value = this.common(checked.map((item, index) => [unwrapped(item), entries[index]!.value]));
    return { op: "map", entries: checked, type: mapOf(key, value) };
  }

  /** At run time, an object is a map of its fields. */
  private object({ name, entries, at }: Expression & { kind: "object" }): Node {
    const type = this.typeNamed?.(name);
    if (type === undefined) throw new SourceError(`undeclared reference to '${name}' (in container '')`, at);
    const fields = entries.map((entry) => {
      const { value: fieldName, at: fieldAt } = entry.key as Expression & { value: string };
      const field = fieldOf(type, fieldName, fieldAt);
      const checked = { value: this.entry(entry), isOptional: entry.isOptional };
      const given = unwrapped(checked).type;
      if (!isAssignable(given, field.type, new Map())) {
        const types = `is '${formatType(field.type)}' but provided type is '${formatType(given)}'`;
        throw new SourceError(`expected type of field '${fieldName}' ${types}`, fieldAt);
      }
      return { ...checked, key: { op: "constant", value: field.key, type: STRING } as const };
    });
    return { op: "map", entries: fields, type };
  }

  private call(expression: Expression & { kind: "call" }): Node {
    const { name, target, args, at } = expression;
    const macro = checkMacro(this, expression);
    if (macro !== undefined) return macro;
    if (name === "_&&_" || name === "_||_") {
      const nodes = args.map((arg) => this.expectBool(this.check(arg), arg));
      return { op: name === "_&&_" ? "and" : "or", args: nodes, type: BOOL };
    }
    if (name === "_?_:_") return this.conditional(args, at);
    const namespace = target === undefined ? undefined : qualifiedName(target);
    if (namespace !== undefined && this.variable(namespace.split(".")[0]!) === undefined) {
      const overloads = this.functions.find(`${namespace}.${name}`, false);
      if (overloads.length > 0) return this.apply(overloads, `${namespace}.${name}`, args, at);
    }
    const overloads = this.functions.find(name, target !== undefined);
    if (overloads.length === 0) {
      // Check the receiver first: an error there is the more likely cause.
      if (target !== undefined) this.check(target);
      throw new SourceError(`undeclared reference to '${name}' (in container '')`, at);
    }
    return this.apply(overloads, name, target === undefined ? args : [target, ...args], at);
  }

  private conditional(args: readonly Expression[], at: number): Node {
    const nodes = args.map((arg) => this.check(arg));
    const [condition, whenTrue, whenFalse] = nodes as [Node, Node, Node];
    this.expectBool(condition, args[0]!);
    const bindings: Bindings = new Map();
    if (
      !isAssignable(whenTrue.type, parameter("A"), bindings) ||
      !isAssignable(whenFalse.type, parameter("A"), bindings)
    ) {
      throw noOverload("_?_:_", nodes, false, at);
    }
    const type = [whenTrue.type, whenFalse.type].some(({ kind }) => kind === "dyn") ? DYN : bindings.get("A")!;
    return { op: "conditional", args: nodes, type };
  }

  private apply(overloads: readonly Overload[], name: string, args: readonly Expression[], at: number): Node {
    const allowedMixed = this.allowsMixed;
    this.allowsMixed ||= name === "format";
    const nodes = args.map((arg) => this.check(arg));
    this.allowsMixed = allowedMixed;
    const isDynamic = nodes.some((node) => node.type.kind === "dyn");
    const matching = overloads.flatMap((overload) => {
      const bindings: Bindings = new Map();
      const { parameters, result } = overload;
      if (parameters.length !== nodes.length || (overload.isDynamicOnly && !isDynamic)) return [];
      if (!nodes.every(({ type }, index) => isAssignable(type, parameters[index]!, bindings))) return [];
      return [{ overload, type: resolve(result, bindings) }];
    });
    const [first] = matching;
    if (first === undefined) throw noOverload(name, nodes, overloads[0]!.isMethod, at);
    const isUnambiguous = matching.every(({ type }) => formatType(type) === formatType(first.type));
    const type = isUnambiguous ? first.type : DYN;
    // `dyn(x)` only changes the static type and has no runtime effect.
    if (name === "dyn") return { ...nodes[0]!, type: DYN };
    const special = nodes[0]?.type.identity === undefined ? undefined : identityOperator(name, nodes[0].type);
    if (special !== undefined) {
      return { op: "call", name, overloads: [special], isDynamic: false, args: nodes, type: special.result };
    }
    checkLiterals(name, first.overload, nodes, args);
    return { op: "call", name, overloads: matching.map(({ overload }) => overload), isDynamic, args: nodes, type };
  }
}

/** Rejects invalid regex, duration and timestamp literals at compile time, as Kubernetes does. */
function checkLiterals(name: string, overload: Overload, nodes: readonly Node[], args: readonly Expression[]): void {
  const position = { matches: 1, find: 1, findAll: 1, duration: 0, timestamp: 0 }[name];
  if (position === undefined || nodes[position]?.op !== "constant") return;
  const values = nodes.map((node) => (node.op === "constant" ? node.value : ""));
  try {
    overload.run(values, () => undefined, []);
  } catch (error) {
    if (error instanceof EvaluationError) throw new SourceError(`invalid ${name} argument`, args[position]!.at);
    throw error;
  }
}

function unwrapped({ value, isOptional }: { value: Node; isOptional: boolean }): Node {
  return isOptional ? { ...value, type: value.type.of?.[0] ?? DYN } : value;
}

function noOverload(name: string, args: readonly Node[], isMethod: boolean, at: number): SourceError {
  const types = args.map(({ type }) => formatType(type));
  const applied = isMethod ? `${types[0]}.(${types.slice(1).join(", ")})` : `(${types.join(", ")})`;
  return new SourceError(`found no matching overload for '${name}' applied to '${applied}'`, at);
}

function fieldOf(type: Type, name: string, at: number): { readonly key: string; readonly type: Type } {
  if (type.kind === "dyn" || type.kind === "parameter") return { key: name, type: DYN };
  if (type.kind === "map") return { key: name, type: type.of![1]! };
  if (type.kind !== "object") throw new SourceError(`type '${formatType(type)}' does not support field selection`, at);
  const field = type.field!(name);
  if (field === undefined) throw new SourceError(`undefined field '${name}'`, at);
  return field;
}

/** Returns the qualified name for a select chain such as `a.b.c`, or undefined for any other expression. */
function qualifiedName(expression: Expression, parts = 1): string | undefined {
  if (expression.kind === "identifier") return expression.name;
  if (expression.kind !== "select" || expression.isOptional || parts === MAX_NAME_PARTS) return undefined;
  const start = qualifiedName(expression.operand, parts + 1);
  return start === undefined ? undefined : `${start}.${expression.field}`;
}

function countParts({ of = [] }: Type): number {
  return of.reduce((sum, inner) => sum + countParts(inner), 1);
}
