/**
 * The Common Expression Language (CEL) with the Kubernetes libraries, and RE2 regular expressions, for user-defined
 * rules.
 *
 * {@link compile} type-checks an expression against an {@link Environment} and estimates its cost. {@link evaluate}
 * runs it within a budget. JSON numbers are converted to their declared types on access, so objects can be passed
 * unchanged.
 */
export type { Environment } from "./check/checker.ts";
export { type Overload, define, delayed, method } from "./check/functions.ts";
export * from "./check/types.ts";
export { compilePattern } from "./pattern.ts";
export { type Evaluation, type Program, compile, evaluate, functionsWith } from "./program.ts";
export { EvaluationError, Lazy, Opaque, Optional, type Value } from "./values/values.ts";
export { toJson } from "./values/json.ts";
export { parseUrl } from "./url.ts";
export { parseDuration } from "./values/time.ts";
