import type { Node } from "./node.ts";
import type { Type } from "./types.ts";

/** Worst-case cost and result size of an expression. Infinity if unbounded. */
interface Estimate {
  readonly cost: number;
  readonly size: number;
  /** The maximum size of the items or values, if known. */
  readonly itemSize?: number;
}

const LIST_COST = 10;
const MAP_COST = 30;

/** Per-element overhead of each macro, excluding its arguments. Matches cel-go, which expands macros to loops. */
const STEP_COSTS = {
  all: 3,
  exists: 4,
  existsOne: 2,
  filter: 13,
  map: 12,
  transformMap: 2,
  transformMapEntry: 2,
  sortBy: 12,
  optMap: 0,
  optFlatMap: 0,
};

/** Estimates the maximum cost of an evaluation in cel-go's units, from the maximum sizes of its variables. */
export function estimateCost(node: Node): number {
  return estimate(node, new Map()).cost;
}

/** Multiplies two numbers, treating 0 * Infinity as 0. */
const times = (a: number, b: number): number => (a === 0 || b === 0 ? 0 : a * b);

function typeSize({ kind, maxSize, of }: Type): number {
  if (maxSize !== undefined) return maxSize;
  if (kind === "optional") return typeSize(of![0]!);
  return ["string", "bytes", "list", "map", "object", "dyn"].includes(kind) ? Infinity : 1;
}

function estimate(node: Node, variables: ReadonlyMap<string, number>): Estimate {
  switch (node.op) {
    case "constant":
      return estimateConstant(node.value);
    case "variable": {
      const size = variables.get(node.name);
      return { cost: 1, size: Math.min(size ?? Infinity, typeSize(node.type)) };
    }
    case "field": {
      const { cost } = estimate(node.operand, variables);
      return { cost: cost + (node.mode === "test" ? 0 : 1), size: typeSize(node.type) };
    }
    case "and":
    case "or":
      return { cost: node.args.reduce((sum, arg) => sum + estimate(arg, variables).cost, 0), size: 1 };
    case "conditional": {
      const [condition, a, b] = node.args.map((arg) => estimate(arg, variables)) as [Estimate, Estimate, Estimate];
      return { cost: condition.cost + Math.max(a.cost, b.cost), size: Math.max(a.size, b.size) };
    }
    case "list":
    case "map":
      return estimateLiteral(node, variables);
    case "call":
      return estimateCall(node, variables);
    case "fold":
      return estimateFold(node, variables);
  }
}

function estimateConstant(value: unknown): Estimate {
  if (Array.isArray(value)) {
    const itemSize = Math.max(0, ...value.map((item) => estimateConstant(item).size));
    return { cost: LIST_COST, size: value.length, itemSize };
  }
  return { cost: 0, size: typeof value === "string" || value instanceof Uint8Array ? value.length : 1 };
}

function estimateLiteral(
  node: Node & { readonly op: "list" | "map" },
  variables: ReadonlyMap<string, number>,
): Estimate {
  const keys = node.entries.flatMap(({ key }) => (key === undefined ? [] : [estimate(key, variables)]));
  const values = node.entries.map(({ value }) => estimate(value, variables));
  const cost = [...keys, ...values].reduce((sum, entry) => sum + entry.cost, node.op === "list" ? LIST_COST : MAP_COST);
  return { cost, size: values.length, itemSize: Math.max(0, ...values.map(({ size }) => size)) };
}

function estimateCall(node: Node & { readonly op: "call" }, variables: ReadonlyMap<string, number>): Estimate {
  const args = node.args.map((arg) => estimate(arg, variables));
  const sizes = args.map(({ size }) => size);
  const own = node.overloads.map((overload) => (overload.cost === undefined ? 1 : overload.cost(sizes)));
  const resultSizes = node.overloads.map((overload) => overload.size?.(sizes) ?? typeSize(node.type));
  return {
    cost: args.reduce((sum, arg) => sum + arg.cost, Math.max(...own.map((cost) => (Number.isNaN(cost) ? 0 : cost)))),
    size:
      isIndex(node) && args[0]!.itemSize !== undefined
        ? args[0]!.itemSize
        : Math.min(Math.max(...resultSizes), typeSize(node.type)),
    ...(args[0]?.itemSize === undefined ? {} : { itemSize: args[0].itemSize }),
  };
}

function isIndex(node: Node): boolean {
  return node.op === "call" && node.name === "_[_]";
}

function estimateFold(node: Node & { readonly op: "fold" }, variables: ReadonlyMap<string, number>): Estimate {
  const range = estimate(node.range, variables);
  const inner = new Map(variables);
  // cel-go has no size bound for the items of a computed list, so Kubernetes assumes a size of 0.
  const isDeclared = node.range.op === "variable" || node.range.op === "field" || isIndex(node.range);
  for (const { name } of node.variables) {
    if (isDeclared) inner.delete(name);
    else inner.set(name, 0);
  }
  const body = estimate(node.body, inner);
  const filter = node.filter === undefined ? 0 : estimate(node.filter, inner).cost;
  const step = filter + body.cost + STEP_COSTS[node.macro];
  if (node.macro.startsWith("opt")) return { cost: range.cost + step, size: body.size };
  const itemSize = node.macro === "filter" || node.macro === "sortBy" ? range.itemSize : body.size;
  return {
    cost: range.cost + times(range.size, step) + 1,
    size: node.type.kind === "bool" ? 1 : range.size,
    ...(itemSize === undefined ? {} : { itemSize }),
  };
}
