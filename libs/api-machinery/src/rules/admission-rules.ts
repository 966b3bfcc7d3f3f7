import {
  type AdmissionPolicy,
  type MatchCondition,
  type MutatingAdmissionPolicySpec,
  Namespace,
  type ValidatingAdmissionPolicySpec,
} from "@trireme/api";
import { ownValue } from "@trireme/base";
import {
  BOOL,
  DYN,
  type Environment,
  type Program,
  STRING,
  type Type,
  compile,
  define,
  formatType,
  listOf,
  mapOf,
} from "@trireme/cel";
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

/** The compiled expressions that both kinds of policies have, in spec order. */
export interface CompiledInputs {
  readonly variables: readonly (CompiledExpression & { readonly name: string })[];
  readonly conditions: readonly CompiledExpression[];
}

export interface CompiledPolicy extends CompiledInputs {
  readonly validations: readonly (CompiledExpression & { readonly message?: CompiledExpression })[];
  readonly annotations: readonly CompiledExpression[];
}

export interface CompiledMutation extends CompiledExpression {
  readonly isJsonPatch: boolean;
}

export interface CompiledMutatingPolicy extends CompiledInputs {
  readonly mutations: readonly CompiledMutation[];
}

const record = (fields: Readonly<Record<string, Type>>, name?: string): Type =>
  objectType((key) => ownValue(fields, key), name);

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

type Declarations = readonly (readonly [string, Type])[];

const VARIABLES: Declarations = [
  ["object", DYN],
  ["oldObject", DYN],
  ["request", REQUEST],
  ["namespaceObject", messageType(Namespace)],
];
const PARAMS: Declarations = [["params", DYN]];
const FUNCTIONS = RULE_FUNCTIONS.with(ACCESS_FUNCTIONS);

/** Builds a CEL environment with additional variables. For duplicate names, the last declaration wins. */
function environmentOf(...variables: readonly Declarations[]): Environment {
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

/** Compiles the variables and match conditions of a policy, and returns the declarations for its other expressions. */
function compileInputs(spec: AdmissionPolicy["spec"], object: Type): [CompiledInputs, Declarations] {
  const objects = ["object", "oldObject"].map((name) => [name, object] as const);
  const params = [...objects, ...(spec.paramKind === undefined ? [] : PARAMS)];
  const types = new Map<string, Type>();
  const declared = [...params, ["variables", objectType((name) => types.get(name))]] as const;
  const environment = environmentOf(declared, ACCESS_VARIABLES);
  const variables = (spec.variables ?? []).map(({ name, expression }, i) => {
    const compiled = compileTo([], expression, `spec.variables[${i}].expression`, environment);
    // Declare the variable after compiling it, so that it can only reference earlier variables.
    types.set(name, typeof compiled.program === "string" ? DYN : compiled.program.type);
    return { ...compiled, name };
  });
  const withoutVariables = environmentOf(params, ACCESS_VARIABLES);
  const conditions = compileConditions(spec.matchConditions, "spec.matchConditions", withoutVariables);
  return [{ variables, conditions }, declared];
}

/** Compiles a ValidatingAdmissionPolicy. `object` is the CEL type of `object` and `oldObject`, if known. */
export function compilePolicy(spec: ValidatingAdmissionPolicySpec, object: Type = DYN): CompiledPolicy {
  const [inputs, declared] = compileInputs(spec, object);
  const environment = environmentOf(declared, ACCESS_VARIABLES);
  const messageEnvironment = environmentOf(declared);
  return {
    ...inputs,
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

const JSON_PATCH = record({ op: STRING, path: STRING, from: STRING, value: DYN }, "JSONPatch");
const PATCH_FUNCTIONS = FUNCTIONS.with([
  define(
    "jsonpatch.escapeKey",
    [STRING],
    STRING,
    ([key]: [string]) => key.replaceAll("~", "~0").replaceAll("/", "~1"),
    {
      cost: ([size = 0]) => Math.ceil(size * 0.2),
    },
  ),
]);

/** As in Kubernetes, `Object` and its nested types accept any field, since a policy may match several kinds. */
function patchTypeNamed(name: string): Type | undefined {
  if (name === JSON_PATCH.name) return JSON_PATCH;
  return name.split(".")[0] === "Object" ? objectType(() => DYN, name) : undefined;
}

export function compileMutatingPolicy(spec: MutatingAdmissionPolicySpec): CompiledMutatingPolicy {
  const [inputs, declared] = compileInputs(spec, DYN);
  const { variables } = environmentOf(declared, ACCESS_VARIABLES);
  const environment = { variables, functions: PATCH_FUNCTIONS, typeNamed: patchTypeNamed };
  const mutations = (spec.mutations ?? []).map((mutation, i) => {
    const isJsonPatch = mutation.patchType === "JSONPatch";
    const [field, type] = isJsonPatch
      ? (["jsonPatch", "list(JSONPatch)"] as const)
      : (["applyConfiguration", "Object"] as const);
    const path = `spec.mutations[${i}].${field}.expression`;
    return { ...compileTo([type], mutation[field]?.expression ?? "", path, environment), isJsonPatch };
  });
  return { ...inputs, mutations };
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

/** Compiles an expression and checks that its result type is in `types`. An empty list allows any type. */
function compileTo(
  types: readonly string[],
  source: string,
  path: string,
  environment: Environment,
): CompiledExpression {
  // This runs before required fields are checked, so they may be missing.
  const program = compile(source || "", environment);
  if (typeof program === "string") return { path, source, program: `compilation failed: ${program}` };
  if (types.length === 0 || types.includes(formatType(program.type))) return { path, source, program };
  const wanted = types.length === 1 ? types[0] : `one of [${types.join(" ")}]`;
  return { path, source, program: `must evaluate to ${wanted}` };
}
