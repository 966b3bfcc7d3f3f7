import { BoundedMap } from "@trireme/base";
import { type Environment, type Program, type Type, compile, optionalOf } from "@trireme/cel";
import { RULE_FUNCTIONS } from "../rules/functions.ts";
import { resolveFieldPath } from "./field-path.ts";
import type { JsonSchema, ValidationRule } from "./json-schema.ts";
import { ruleType } from "./rule-types.ts";
import { valueSchemaOf } from "./schema-node.ts";

/** A compiled validation rule. `program` and `message` hold an error string if compilation failed. */
export interface CompiledRule {
  readonly rule: ValidationRule;
  readonly program: Program | string;
  readonly message?: Program | string;
  readonly usesOldSelf: boolean;
}

/** Maximum number of schema nodes in the compiled rule cache. Each compiled rule uses about 10 kB. */
const CACHED_SCHEMAS = 500;
/** LRU cache of compiled rules. */
const cache = new BoundedMap<JsonSchema, readonly CompiledRule[]>(CACHED_SCHEMAS);

/** Compiles the rules of one schema node, excluding its subschemas. Results are cached. */
export function compileRules(schema: JsonSchema, isResource: boolean): readonly CompiledRule[] {
  const compiled = cache.get(schema) ?? compileAll(schema, isResource);
  cache.set(schema, compiled);
  return compiled;
}

function compileAll(schema: JsonSchema, isResource: boolean): readonly CompiledRule[] {
  const self = ruleType(schema, isResource);
  return (schema["x-kubernetes-validations"] ?? []).map((rule) => compileExpressions(rule, self));
}

function compileExpressions(rule: ValidationRule, self: Type | undefined): CompiledRule {
  if (self === undefined)
    return { rule, program: "failed to convert to declType for CEL validation rules", usesOldSelf: false };
  const variables = new Map([
    ["self", self],
    ["oldSelf", rule.optionalOldSelf ? optionalOf(self) : self],
  ]);
  const environment: Environment = { variables, functions: RULE_FUNCTIONS };
  const program = expectType(
    compile(rule.rule ?? "", environment),
    "compilation failed: ",
    "bool",
    "cel expression must evaluate to a bool",
  );
  const message = rule.messageExpression
    ? expectType(
        compile(rule.messageExpression, environment),
        "messageExpression compilation failed: ",
        "string",
        "messageExpression must evaluate to a string",
      )
    : undefined;
  const usesOldSelf = typeof program !== "string" && program.variables.has("oldSelf");
  return { rule, program, ...(message === undefined ? {} : { message }), usesOldSelf };
}

function expectType(program: Program | string, prefix: string, kind: Type["kind"], problem: string): Program | string {
  if (typeof program === "string") return prefix + program;
  return program.type.kind === kind ? program : problem;
}

/** Tree of the schema nodes that carry validation rules. Subtrees without rules are omitted. */
export interface RuleTree {
  readonly schema: JsonSchema;
  readonly isResource: boolean;
  readonly hasRules: boolean;
  readonly fields: ReadonlyMap<string, RuleTree>;
  readonly items?: RuleTree;
  readonly values?: RuleTree;
}

const trees = new WeakMap<JsonSchema, { readonly tree: RuleTree | undefined }>();

/** Returns the rule tree for a root schema, or undefined if the schema has no CEL rules. */
export function rulesOf(root: JsonSchema): RuleTree | undefined {
  const known = trees.get(root);
  if (known !== undefined) return known.tree;
  const tree = buildTree(root, true);
  trees.set(root, { tree });
  return tree;
}

function buildTree(schema: JsonSchema, isRoot: boolean): RuleTree | undefined {
  const fields = new Map<string, RuleTree>();
  for (const [name, property] of Object.entries(schema.properties ?? {})) {
    const field = buildTree(property, false);
    if (field !== undefined) fields.set(name, field);
  }
  const hasRules = (schema["x-kubernetes-validations"] ?? []).length > 0;
  const items = schema.items ? buildTree(schema.items, false) : undefined;
  const valueSchema = valueSchemaOf(schema);
  const values = valueSchema && buildTree(valueSchema, false);
  if (!hasRules && fields.size === 0 && items === undefined && values === undefined) return undefined;
  const isResource = isRoot || (schema["x-kubernetes-embedded-resource"] ?? false);
  return { schema, isResource, hasRules, fields, ...(items ? { items } : {}), ...(values ? { values } : {}) };
}

/** Returns the path at which to report a rule's failure: `path` followed by the rule's `fieldPath`, if any. */
export function errorField(schema: JsonSchema, { fieldPath }: ValidationRule, path: string): string {
  const below = fieldPath ? resolveFieldPath(schema, fieldPath) : undefined;
  if (!below) return path;
  return path === "" || below.startsWith("[") ? path + below : `${path}.${below}`;
}
