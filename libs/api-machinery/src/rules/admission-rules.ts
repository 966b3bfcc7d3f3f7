import { type MatchCondition, Namespace, type ValidatingAdmissionPolicySpec } from "@trireme/api";
import { ownValue } from "@trireme/base";
import { BOOL, DYN, type Environment, type Program, STRING, type Type, compile, listOf, mapOf } from "@trireme/cel";
import { ACCESS_FUNCTIONS, ACCESS_VARIABLES } from "./access-checks.ts";
import { RULE_FUNCTIONS } from "./functions.ts";
import { messageType } from "./message-type.ts";
import { objectType } from "./object-type.ts";

/** A compiled CEL expression from a webhook configuration or admission policy. */
export interface CompiledExpression {
  /** Field path of the expression. */
  readonly path: string;
  readonly source: string;
  /** The compiled program, or an error message. */
  readonly program: Program | string;
}

/** The compiled expressions of a ValidatingAdmissionPolicy, in spec order. */
export interface CompiledPolicy {
  readonly variables: readonly (CompiledExpression & { readonly name: string })[];
  readonly conditions: readonly CompiledExpression[];
  readonly validations: readonly (CompiledExpression & { readonly message?: CompiledExpression })[];
  readonly annotations: readonly CompiledExpression[];
}

const record = (fields: Readonly<Record<string, Type>>): Type => objectType((key) => ownValue(fields, key));

const KIND = record({ group: STRING, version: STRING, kind: STRING });
const RESOURCE = record({ group: STRING, version: STRING, resource: STRING });
/** CEL type of `request`: an AdmissionRequest without `object` and `oldObject`, which are separate variables. */
const REQUEST = record({
  kind: KIND,
  resource: RESOURCE,
  subResource: STRING,
  requestKind: KIND,
  requestResource: RESOURCE,
  requestSubResource: STRING,
  name: STRING,
  namespace: STRING,
  operation: STRING,
  userInfo: record({ username: STRING, uid: STRING, groups: listOf(STRING), extra: mapOf(STRING, listOf(STRING)) }),
  dryRun: BOOL,
  options: DYN,
});

const VARIABLES: readonly (readonly [string, Type])[] = [
  ["object", DYN],
  ["oldObject", DYN],
  ["request", REQUEST],
  ["namespaceObject", messageType(Namespace)],
];
const PARAMS: readonly (readonly [string, Type])[] = [["params", DYN]];
const FUNCTIONS = RULE_FUNCTIONS.with(ACCESS_FUNCTIONS);

/** Builds a CEL environment with additional variables. For duplicate names, the last declaration wins. */
function environmentOf(...variables: readonly (readonly (readonly [string, Type])[])[]): Environment {
  return { variables: new Map([...VARIABLES, ...variables.flat()]), functions: FUNCTIONS };
}

const CONDITION_ENVIRONMENT = environmentOf(ACCESS_VARIABLES);

/** Compiles `matchConditions`. `path` is their field path, used in errors. */
export function compileConditions(
  conditions: readonly MatchCondition[] = [],
  path: string,
  environment = CONDITION_ENVIRONMENT,
): CompiledExpression[] {
  return conditions.map(({ expression }, i) => {
    return compileTo(["bool"], expression, `${path}[${i}].expression`, environment);
  });
}

/** Compiles all expressions of a policy. `object` is the CEL type of `object` and `oldObject`, if known. */
export function compilePolicy(spec: ValidatingAdmissionPolicySpec, object: Type = DYN): CompiledPolicy {
  const objects = ["object", "oldObject"].map((name) => [name, object] as const);
  const params = [...objects, ...(spec.paramKind === undefined ? [] : PARAMS)];
  const types = new Map<string, Type>();
  const declared = [["variables", objectType((name) => types.get(name))]] as const;
  const environment = environmentOf(params, declared, ACCESS_VARIABLES);
  const messageEnvironment = environmentOf(params, declared);
  const variables = (spec.variables ?? []).map(({ name, expression }, i) => {
    const compiled = compileTo([], expression, `spec.variables[${i}].expression`, environment);
    // Declare the variable after compiling it, so that it can only reference earlier variables.
    types.set(name, typeof compiled.program === "string" ? DYN : compiled.program.type);
    return { ...compiled, name };
  });
  return {
    variables,
    conditions: compileConditions(
      spec.matchConditions,
      "spec.matchConditions",
      environmentOf(params, ACCESS_VARIABLES),
    ),
    validations: (spec.validations ?? []).map(({ expression, messageExpression }, i) => {
      const at = `spec.validations[${i}]`;
      const compiled = compileTo(["bool"], expression, `${at}.expression`, environment);
      if (!messageExpression) return compiled;
      const message = compileTo(["string"], messageExpression, `${at}.messageExpression`, messageEnvironment);
      return { ...compiled, message };
    }),
    annotations: (spec.auditAnnotations ?? []).map(({ valueExpression }, i) => {
      return compileTo(["string", "null"], valueExpression, `spec.auditAnnotations[${i}].valueExpression`, environment);
    }),
  };
}

export function expressionsOf({
  variables,
  conditions,
  validations,
  annotations,
}: CompiledPolicy): CompiledExpression[] {
  const messages = validations.flatMap(({ message }) => message ?? []);
  return [...variables, ...conditions, ...validations, ...messages, ...annotations];
}

/** Compiles an expression and checks that its result type is in `kinds`. An empty list allows any type. */
function compileTo(
  kinds: readonly Type["kind"][],
  source: string,
  path: string,
  environment: Environment,
): CompiledExpression {
  // This runs before required fields are checked, so they may be missing.
  const program = compile(source || "", environment);
  if (typeof program === "string") return { path, source, program: `compilation failed: ${program}` };
  const { kind } = program.type;
  if (kinds.length === 0 || kinds.includes(kind)) return { path, source, program };
  const wanted = kinds.length === 1 ? kinds[0] : `one of [${kinds.join(" ")}]`;
  return { path, source, program: `must evaluate to ${wanted}` };
}
