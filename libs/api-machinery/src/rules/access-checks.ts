import { BOOL, Opaque, type Overload, STRING, type Type, delayed, method, opaque } from "@trireme/cel";

/** Attributes of an authorization check made from CEL: a verb on a resource or on a non-resource `path`. */
export interface CheckedAccess {
  readonly verb: string;
  readonly path?: string;
  readonly group?: string;
  readonly resource?: string;
  readonly subresource?: string;
  readonly namespace?: string;
  readonly name?: string;
  /** The ServiceAccount to authorize. Defaults to the user that sent the request being admitted. */
  readonly accountNamespace?: string;
  readonly accountName?: string;
}

export interface AccessDecision {
  readonly allowed: boolean;
  readonly reason: string;
}

export type CheckAccess = (access: CheckedAccess) => AccessDecision;

/** A partial authorization request, built up by chained calls. */
interface Query {
  readonly check: CheckAccess;
  readonly access: Omit<CheckedAccess, "verb">;
}

const typeOf = (name: string): Type => opaque(`kubernetes.authorization.${name}`);
const AUTHORIZER = typeOf("Authorizer");
const PATH_CHECK = typeOf("PathCheck");
const GROUP_CHECK = typeOf("GroupCheck");
const RESOURCE_CHECK = typeOf("ResourceCheck");
const DECISION = typeOf("Decision");

const queryOf = (type: Type, query: Query): Opaque<Query> =>
  new Opaque(type.name!, JSON.stringify(query.access), query);

/** CEL variables that expose the authorizer. */
export const ACCESS_VARIABLES: readonly (readonly [string, Type])[] = [
  ["authorizer", AUTHORIZER],
  ["authorizer.requestResource", RESOURCE_CHECK],
];

/**
 * Returns the bindings for {@link ACCESS_VARIABLES}. `requested` is the resource that the request being admitted
 * targets.
 */
export function accessValues(check: CheckAccess, requested: Query["access"]): readonly (readonly [string, unknown])[] {
  return [
    ["authorizer", queryOf(AUTHORIZER, { check, access: {} })],
    ["authorizer.requestResource", queryOf(RESOURCE_CHECK, { check, access: requested })],
  ];
}

/** Declares a CEL builder method that sets the given authorization attributes from its arguments. */
function adding(name: string, from: Type, to: Type, ...fields: readonly (keyof Query["access"])[]): Overload {
  const parameters = [from, ...fields.map(() => STRING)];
  return method(name, parameters, to, ([{ content }, ...values]: [Opaque<Query>, ...string[]]) => {
    const added = Object.fromEntries(fields.map((field, i) => [field, values[i]]));
    return queryOf(to, { ...content, access: { ...content.access, ...added } });
  });
}

const check = ([{ content }, verb]: [Opaque<Query>, string]): Opaque<AccessDecision> => {
  const decision = content.check({ ...content.access, verb });
  return new Opaque(DECISION.name!, JSON.stringify(decision), decision);
};

/** CEL cost of an authorization check, which evaluates all of the user's roles. */
const CHECK_COST = 2000;

export const ACCESS_FUNCTIONS: readonly Overload[] = [
  adding("path", AUTHORIZER, PATH_CHECK, "path"),
  adding("group", AUTHORIZER, GROUP_CHECK, "group"),
  adding("serviceAccount", AUTHORIZER, AUTHORIZER, "accountNamespace", "accountName"),
  adding("resource", GROUP_CHECK, RESOURCE_CHECK, "resource"),
  adding("subresource", RESOURCE_CHECK, RESOURCE_CHECK, "subresource"),
  adding("namespace", RESOURCE_CHECK, RESOURCE_CHECK, "namespace"),
  adding("name", RESOURCE_CHECK, RESOURCE_CHECK, "name"),
  // These are no-ops because RBAC ignores selectors.
  method("fieldSelector", [RESOURCE_CHECK, STRING], RESOURCE_CHECK, ([query]) => query),
  method("labelSelector", [RESOURCE_CHECK, STRING], RESOURCE_CHECK, ([query]) => query),
  ...delayed(CHECK_COST, [
    method("check", [RESOURCE_CHECK, STRING], DECISION, check),
    method("check", [PATH_CHECK, STRING], DECISION, check),
  ]),
  method("allowed", [DECISION], BOOL, ([{ content }]: [Opaque<AccessDecision>]) => content.allowed),
  method("reason", [DECISION], STRING, ([{ content }]: [Opaque<AccessDecision>]) => content.reason),
  // Authorization checks never return an error.
  method("errored", [DECISION], BOOL, () => false),
  method("error", [DECISION], STRING, () => ""),
];
