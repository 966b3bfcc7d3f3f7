import type { CheckedEntry, Node } from "./check/node.ts";
import { type Type, convert, hasType } from "./check/types.ts";
import {
  EvaluationError,
  Lazy,
  Optional,
  type Value,
  compare,
  entriesOf,
  lookUp,
  sizeOf,
  typeNameOf,
} from "./values/values.ts";

/** Thrown once an evaluation has spent its budget. */
export const BUDGET_EXCEEDED = new EvaluationError("operation cancelled: actual cost limit exceeded");

/** List element types that are encoded as strings in JSON and must be converted. */
const CONVERTED_ITEMS: ReadonlySet<Type["kind"]> = new Set(["bytes", "duration", "timestamp"] as const);
const NO_SIZES: readonly number[] = [];
const LIST_COST = 10;
const MAP_COST = 30;
/** Cost charged for each caught operand error, since exceptions are slow. */
const ERROR_COST = 100;

type Fold = Node & { readonly op: "fold" };

/** Evaluator for type-checked expressions. Throws an {@link EvaluationError} on runtime errors. */
export class Evaluator {
  spent = 0;
  private readonly budget: number;
  private readonly variables: Map<string, unknown>;
  /** Caches of converted lists and map entries, which take linear time to compute. */
  private readonly lists = new WeakMap<object, readonly Value[]>();
  private readonly entries = new WeakMap<object, readonly (readonly [unknown, unknown])[]>();

  constructor(variables: ReadonlyMap<string, unknown>, budget: number) {
    this.variables = new Map(variables);
    this.budget = budget;
  }

  readonly spend = (cost: number): void => {
    this.spent += cost;
    if (this.spent > this.budget) throw BUDGET_EXCEEDED;
  };

  evaluate(node: Node): Value {
    switch (node.op) {
      case "constant":
        return node.value;
      case "variable": {
        this.spend(1);
        const value = this.variables.get(node.name);
        if (value === undefined) throw new EvaluationError(`no such attribute(s): ${node.name}`);
        return this.convert(value, node.type);
      }
      case "field":
        return this.field(node);
      case "call":
        return this.call(node);
      case "and":
        return this.logical(node.args, false);
      case "or":
        return this.logical(node.args, true);
      case "conditional":
        return this.evaluate(this.condition(node.args[0]!) ? node.args[1]! : node.args[2]!);
      case "list":
        return this.list(node.entries);
      case "map":
        return this.map(node.entries);
      case "fold":
        return this.fold(node);
    }
  }

  private condition(node: Node): boolean {
    const value = this.evaluate(node);
    if (typeof value !== "boolean") throw new EvaluationError("no such overload");
    return value;
  }

  /** Evaluates `||` (`decisive` is true) or `&&`. If any operand equals `decisive`, operand errors are ignored. */
  private logical(args: readonly Node[], decisive: boolean): boolean {
    let error: unknown;
    for (const arg of args) {
      try {
        if (this.condition(arg) === decisive) return decisive;
      } catch (caught) {
        const absorbed = this.absorb(caught);
        error ??= absorbed;
      }
    }
    if (error !== undefined) throw error;
    return !decisive;
  }

  /** Charges for a caught operand error and returns it. Rethrows errors that short-circuiting must not suppress. */
  private absorb(error: unknown): EvaluationError {
    if (!(error instanceof EvaluationError) || error === BUDGET_EXCEEDED) throw error;
    this.spend(ERROR_COST);
    return error;
  }

  private field({ mode, operand, key, type }: Node & { readonly op: "field" }): Value {
    this.spend(1);
    const target = this.evaluate(operand);
    const object = target instanceof Optional ? target.value : target;
    const found = typeNameOf(object ?? null) === "map" ? this.read(lookUp(object, key)) : undefined;
    // Kubernetes treats a null object field as absent. Map values may be null.
    const isField = operand.type.kind === "object" || operand.type.of?.[0]?.kind === "object";
    const value = found === null && isField ? undefined : found;
    if (mode === "test") return value !== undefined;
    if (mode === "optional") {
      if (value === undefined) return Optional.none;
      return value instanceof Optional ? value : new Optional(this.convert(value, type.of![0]!));
    }
    if (value === undefined) throw new EvaluationError(`no such key: ${key}`);
    return this.convert(value, type);
  }

  private read(value: unknown): unknown {
    if (!(value instanceof Lazy)) return value;
    const result = value.read(this.budget - this.spent);
    this.spend(result.cost);
    if ("error" in result) throw new EvaluationError(result.error);
    return result.value;
  }

  /** Converts a JSON value to its CEL type, including list elements that are encoded as strings, such as durations. */
  private convert(value: unknown, type: Type): Value {
    const item = type.kind === "list" ? type.of![0]! : undefined;
    if (item === undefined || !CONVERTED_ITEMS.has(item.kind) || !Array.isArray(value)) return convert(value, type);
    let items = this.lists.get(value);
    if (items === undefined) {
      this.spend(value.length * 5);
      items = value.map((text) => convert(text, item));
      this.lists.set(value, items);
    }
    return items;
  }

  private call({ name, overloads, isDynamic, args, type }: Node & { readonly op: "call" }): Value {
    // A loop is faster than `map` here.
    const values: Value[] = [];
    for (const arg of args) {
      // `or` and `orValue` evaluate their alternative only if the receiver is empty.
      const first = values[0];
      if (first instanceof Optional && first.value !== undefined && (name === "or" || name === "orValue")) {
        this.spend(1);
        return convert(name === "or" ? first : first.value, type);
      }
      values.push(this.evaluate(arg));
    }
    const overload = isDynamic
      ? overloads.find(({ parameters }) =>
          parameters.every((expected, at) => hasType(values[at], expected, typeNameOf)),
        )
      : overloads[0];
    if (overload === undefined) {
      throw new EvaluationError(`no such overload: ${name}(${values.map(typeNameOf).join(", ")})`);
    }
    const { cost, delay = 0 } = overload;
    if (cost === undefined) {
      this.spend(1 + delay);
      return convert(overload.run(values, this.spend, NO_SIZES), type);
    }
    const sizes = values.map((value) => this.sizeOf(value));
    this.spend(Math.max(1, cost(sizes)) + delay);
    return convert(overload.run(values, this.spend, sizes), type);
  }

  /** Returns the value of an entry, or undefined if it is optional and absent. */
  private entry({ value, isOptional }: CheckedEntry): Value | undefined {
    const result = this.evaluate(value);
    return isOptional && result instanceof Optional ? result.value : result;
  }

  private list(entries: readonly CheckedEntry[]): Value {
    this.spend(LIST_COST);
    return entries.map((entry) => this.entry(entry)).filter((value) => value !== undefined);
  }

  private map(entries: readonly CheckedEntry[]): Value {
    this.spend(MAP_COST);
    const result = new Map<unknown, unknown>();
    for (const entry of entries) addEntry(result, this.evaluate(entry.key!), this.entry(entry));
    return result;
  }

  private fold(node: Fold): Value {
    const { macro, body } = node;
    const range = this.evaluate(node.range);
    switch (macro) {
      case "all":
      case "exists":
        return this.quantify(node, range, macro === "exists");
      case "existsOne":
        return this.collect(node, range, (item, add) => this.condition(body) && add(item)).length === 1;
      case "filter":
        return this.collect(node, range, (item, add) => this.condition(body) && add(item));
      case "map":
        return this.collect(node, range, (_, add) => add(this.evaluate(body)));
      case "sortBy": {
        const keyed = this.collect<[unknown, Value]>(node, range, (item, add) => add([item, this.evaluate(body)]));
        return sorted(keyed, ([, key]) => key, this.spend).map(([item]) => item);
      }
      case "transformMap":
      case "transformMapEntry":
        return this.transformMap(node, range);
      case "optMap":
      case "optFlatMap":
        return this.mapOptional(node, range);
    }
  }

  private transformMap(node: Fold, range: Value): Value {
    const result = new Map<unknown, unknown>();
    const { name } = node.variables[0]!;
    this.collect(node, range, () => {
      this.spend(2);
      const value = this.evaluate(node.body);
      if (node.macro === "transformMap") addEntry(result, this.variables.get(name), value);
      else for (const [key, item] of entriesOf(value)) addEntry(result, key, item);
    });
    return result;
  }

  private mapOptional(node: Fold, optional: Value): Value {
    if (!(optional instanceof Optional)) throw new EvaluationError("no such overload");
    if (optional.value === undefined) return optional;
    const [result] = this.collect<Value>(node, [optional.value], (_, add) => add(this.evaluate(node.body)));
    return node.macro === "optMap" ? new Optional(result) : result!;
  }

  /** Returns a list's items or a map's key-value pairs. */
  private elements(range: Value): readonly unknown[] {
    if (Array.isArray(range)) return range;
    if (typeNameOf(range) !== "map") throw new EvaluationError("no such overload");
    return this.entriesOf(range as object);
  }

  private entriesOf(map: object): readonly (readonly [unknown, unknown])[] {
    const known = this.entries.get(map);
    if (known !== undefined) return known;
    this.spend(1);
    const entries = entriesOf(map);
    this.spend(entries.length);
    this.entries.set(map, entries);
    return entries;
  }

  private sizeOf(value: unknown): number {
    return isObject(value) ? this.entriesOf(value).length : sizeOf(value);
  }

  /** Binds the macro's variables to each element in turn and calls `visit`. Stops when `visit` returns true. */
  private iterate({ variables }: Fold, range: Value, visit: (element: unknown) => boolean): void {
    const [first, second] = variables;
    const isMap = !Array.isArray(range);
    const elements = this.elements(range);
    const before = variables.map(({ name }) => this.variables.get(name));
    try {
      for (let at = 0; at < elements.length; at++) {
        this.spend(1);
        const element = elements[at];
        const [key, value] = isMap ? (element as [unknown, unknown]) : [at, element];
        if (second === undefined) {
          this.variables.set(first!.name, convert(isMap ? key : value, first!.type));
        } else {
          this.variables.set(first!.name, convert(key, first!.type));
          this.variables.set(second.name, convert(value, second.type));
        }
        if (visit(isMap ? key : value)) return;
      }
    } finally {
      for (const [index, { name }] of variables.entries()) this.variables.set(name, before[index]);
    }
  }

  /** Calls `visit` for each element that passes the filter, and returns the items passed to `add`. */
  private collect<T>(node: Fold, range: Value, visit: (element: unknown, add: (item: T) => void) => unknown): T[] {
    const result: T[] = [];
    const add = (item: T): void => void result.push(item);
    this.iterate(node, range, (element) => {
      if (node.filter === undefined || this.condition(node.filter)) visit(element, add);
      return false;
    });
    return result;
  }

  private quantify(node: Fold, range: Value, decisive: boolean): boolean {
    let error: unknown;
    let isDecided = false;
    this.iterate(node, range, () => {
      try {
        isDecided = this.condition(node.body) === decisive;
      } catch (caught) {
        const absorbed = this.absorb(caught);
        error ??= absorbed;
      }
      return isDecided;
    });
    if (!isDecided && error !== undefined) throw error;
    return isDecided === decisive;
  }
}

/** Returns whether a value is a plain JSON object, whose size takes linear time to compute. */
function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function addEntry(map: Map<unknown, unknown>, key: unknown, value: unknown): void {
  if (value === undefined) return;
  if (key === null) throw new EvaluationError("unsupported key type: null_type");
  const plain = typeNameOf(key) === "uint" ? (key as { value: bigint }).value : key;
  if (map.has(plain)) throw new EvaluationError(`Failed with repeated key: ${String(plain)}`);
  map.set(plain, value);
}

/** Returns the items sorted by key. */
export function sorted<T>(items: readonly T[], keyOf: (item: T) => unknown, spend: (cost: number) => void): T[] {
  spend(items.length * Math.log2(items.length + 1));
  return items.toSorted((a, b) => {
    const order = compare(keyOf(a), keyOf(b));
    if (order === undefined) throw new EvaluationError("no such overload");
    return order;
  });
}
