/** Kubernetes' structured AuthenticationConfiguration, which names the OIDC issuers whose tokens the API accepts. */
import type { Problems } from "@trireme/api";
import { ownValue } from "@trireme/base";
import { DYN, type Environment, type Program, STRING, type Type, compile, listOf, mapOf } from "@trireme/cel";
import { RULE_FUNCTIONS } from "../rules/functions.ts";
import { objectType } from "../rules/object-type.ts";
import { type Shape, checkChoice, checkShape } from "./shape.ts";

export interface JwtIssuer {
  readonly url: string;
  readonly discoveryURL?: string;
  /** PEM certificates that replace the system's roots. */
  readonly certificateAuthority?: string;
  readonly audiences: readonly string[];
  readonly audienceMatchPolicy?: string;
}

/** A value is taken from a claim, with a prefix, or from an expression. */
export interface ClaimMapping {
  readonly claim?: string;
  readonly prefix?: string;
  readonly expression?: string;
}

export interface ValidationRule {
  readonly claim?: string;
  readonly requiredValue?: string;
  readonly expression?: string;
  readonly message?: string;
}

interface JwtConfig {
  readonly issuer: JwtIssuer;
  readonly claimValidationRules?: readonly ValidationRule[];
  readonly claimMappings: {
    readonly username: ClaimMapping;
    readonly groups?: ClaimMapping;
    readonly uid?: ClaimMapping;
    readonly extra?: readonly { readonly key: string; readonly valueExpression: string }[];
  };
  readonly userValidationRules?: readonly ValidationRule[];
}

export interface JwtAuthenticator extends JwtConfig {
  /** The compiled expressions, by source text. */
  readonly programs: ReadonlyMap<string, Program>;
}

const PREFIXED = { claim: "string", prefix: "string", expression: "string" } as const;
const SHAPE: Shape = {
  apiVersion: "string",
  kind: "string",
  jwt: [
    {
      issuer: {
        url: "string",
        discoveryURL: "string",
        certificateAuthority: "string",
        audiences: ["string"],
        audienceMatchPolicy: "string",
      },
      claimValidationRules: [{ claim: "string", requiredValue: "string", expression: "string", message: "string" }],
      claimMappings: {
        username: PREFIXED,
        groups: PREFIXED,
        uid: { claim: "string", expression: "string" },
        extra: [{ key: "string", valueExpression: "string" }],
      },
      userValidationRules: [{ expression: "string", message: "string" }],
    },
  ],
};

const API_VERSIONS = ["apiserver.config.k8s.io/v1", "apiserver.config.k8s.io/v1beta1"];
const USER_FIELDS = { username: STRING, uid: STRING, groups: listOf(STRING), extra: mapOf(STRING, listOf(STRING)) };
const environment = (name: string, type: Type): Environment => ({
  variables: new Map([[name, type]]),
  functions: RULE_FUNCTIONS,
});

/** Matches the names of users and groups that belong to the cluster's own components. */
export const RESERVED_NAME = /^system:/;

const EXTRA_KEY = /^[a-z0-9][a-z0-9.-]*\/[a-z0-9/._~%-]+$/;
const RESERVED_EXTRA_KEY = /^(?:[^/]*\.)?(?:k8s\.io|kubernetes\.io|trireme\.io|trireme\.dev)\//;
const CERTIFICATES = /^(?:\s*-----BEGIN CERTIFICATE-----[\w+/=\s]+-----END CERTIFICATE-----)+\s*$/;

/** Validates and compiles a parsed configuration file. Returns undefined if it has added to `problems`. */
export function readAuthenticationConfig(
  document: unknown,
  problems: Problems,
): readonly JwtAuthenticator[] | undefined {
  if (!checkShape(document, SHAPE, "", problems)) return undefined;
  const { apiVersion, kind, jwt = [] } = document as { apiVersion?: string; kind?: string; jwt?: Partial<JwtConfig>[] };
  checkChoice(apiVersion, API_VERSIONS, "apiVersion", problems);
  checkChoice(kind, ["AuthenticationConfiguration"], "kind", problems);
  const authenticators = jwt.map((config, i) => {
    const url = config.issuer?.url;
    if (jwt.findIndex(({ issuer }) => issuer?.url === url) < i) problems.duplicate(`jwt[${i}].issuer.url`, url);
    checkIssuer(config.issuer ?? {}, `jwt[${i}].issuer`, problems);
    checkMappings(config, `jwt[${i}]`, problems);
    return { ...(config as JwtConfig), programs: compileAll(config, `jwt[${i}]`, problems) };
  });
  return problems.list.length === 0 ? authenticators : undefined;
}

function checkIssuer(issuer: Partial<JwtIssuer>, at: string, problems: Problems): void {
  const { url = "", discoveryURL, certificateAuthority, audiences = [], audienceMatchPolicy } = issuer;
  for (const [field, value] of Object.entries({ url, discoveryURL })) {
    if (value !== undefined && !(/^https:\/\/[^\s@?#/][^\s@?#]*$/.test(value) && URL.canParse(value))) {
      problems.invalid(`${at}.${field}`, value, "must be an https URL without a user, query or fragment");
    }
  }
  if (certificateAuthority !== undefined && !CERTIFICATES.test(certificateAuthority)) {
    problems.invalid(`${at}.certificateAuthority`, "<omitted>", "must be PEM certificates");
  }
  if (audiences.length === 0 || audiences.includes(""))
    problems.required(`${at}.audiences`, "the client ID of the cluster");
  if (audiences.length > 1 || audienceMatchPolicy !== undefined) {
    checkChoice(audienceMatchPolicy, ["MatchAny"], `${at}.audienceMatchPolicy`, problems);
  }
}

function checkMappings(config: Partial<JwtConfig>, at: string, problems: Problems): void {
  const { username = {}, groups, uid, extra = [] } = config.claimMappings ?? {};
  const checkSource = ({ claim, expression }: ClaimMapping, field: string): void => {
    if ((claim === undefined) === (expression === undefined)) problems.required(field, "either claim or expression");
  };
  for (const [name, mapping] of Object.entries<ClaimMapping | undefined>({ username, groups, uid })) {
    if (mapping === undefined) continue;
    const field = `${at}.claimMappings.${name}`;
    const { claim, prefix } = mapping;
    checkSource(mapping, field);
    if (claim === undefined && prefix !== undefined) problems.forbidden(`${field}.prefix`, "requires claim");
    if (claim !== undefined && prefix === undefined && name !== "uid") {
      problems.required(`${field}.prefix`, 'a prefix such as "oidc:", or "" for none');
    }
    if (RESERVED_NAME.test(prefix ?? "")) problems.invalid(`${field}.prefix`, prefix, "is reserved for the cluster");
  }
  for (const [i, { key = "" }] of extra.entries()) {
    const field = `${at}.claimMappings.extra[${i}].key`;
    if (!EXTRA_KEY.test(key)) problems.invalid(field, key, "must be a lowercase path with a domain: example.org/team");
    if (RESERVED_EXTRA_KEY.test(key)) problems.invalid(field, key, "is reserved for the cluster");
    if (extra.findIndex((other) => other.key === key) < i) problems.duplicate(field, key);
  }
  for (const [i, rule] of (config.claimValidationRules ?? []).entries()) {
    const field = `${at}.claimValidationRules[${i}]`;
    checkSource(rule, field);
    const unused = rule.claim === undefined ? "requiredValue" : "message";
    if (rule[unused] !== undefined)
      problems.forbidden(`${field}.${unused}`, "use claim with requiredValue, or expression with message");
  }
}

function compileAll(config: Partial<JwtConfig>, at: string, problems: Problems): Map<string, Program> {
  const programs = new Map<string, Program>();
  const claims = environment("claims", mapOf(STRING, DYN));
  const user = environment(
    "user",
    objectType((key) => ownValue(USER_FIELDS, key)),
  );
  const add = (field: string, source: string | undefined, kinds: readonly Type["kind"][], scope = claims): void => {
    if (source === undefined) return;
    const program = compile(source, scope);
    if (typeof program === "string") problems.invalid(`${at}.${field}`, source, `compilation failed: ${program}`);
    else if (program.type.kind === "dyn" || kinds.includes(program.type.kind)) programs.set(source, program);
    else problems.invalid(`${at}.${field}`, source, `must evaluate to ${kinds.join(" or ")}`);
  };
  const { username, groups, uid, extra = [] } = config.claimMappings ?? {};
  add("claimMappings.username.expression", username?.expression, ["string"]);
  add("claimMappings.uid.expression", uid?.expression, ["string"]);
  for (const [i, { valueExpression = "" }] of extra.entries()) {
    add(`claimMappings.extra[${i}].valueExpression`, valueExpression, ["string", "list"]);
  }
  for (const [i, { expression }] of (config.claimValidationRules ?? []).entries()) {
    add(`claimValidationRules[${i}].expression`, expression, ["bool"]);
  }
  const isVerified = [...programs.keys()].some((source) => source.includes("email_verified"));
  if (/\bclaims(?:\.\??|\[\??["'])email\b/.test(username?.expression ?? "") && !isVerified) {
    problems.required(
      `${at}.claimValidationRules`,
      "claims.email_verified must be checked if the username uses claims.email",
    );
  }
  add("claimMappings.groups.expression", groups?.expression, ["string", "list"]);
  for (const [i, { expression = "" }] of (config.userValidationRules ?? []).entries()) {
    add(`userValidationRules[${i}].expression`, expression, ["bool"], user);
  }
  return programs;
}
