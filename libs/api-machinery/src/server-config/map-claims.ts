import { TriremeError, ownValue } from "@trireme/base";
import { RuleBudget } from "../rules/budget.ts";
import {
  type ClaimMapping,
  type JwtAuthenticator,
  RESERVED_NAME,
  type ValidationRule,
} from "./authentication-config.ts";

interface MappedUser {
  readonly username: string;
  readonly uid: string;
  readonly groups: readonly string[];
  readonly extra: Readonly<Record<string, readonly string[]>>;
}

/** Returns the user for the claims of a verified token. Throws Unauthorized, with a reason that is not for the client. */
export function mapClaims(authenticator: JwtAuthenticator, claims: Readonly<Record<string, unknown>>): MappedUser {
  const { claimMappings: mappings, claimValidationRules = [], userValidationRules = [], programs } = authenticator;
  const budget = new RuleBudget();
  const variables = new Map<string, unknown>([["claims", claims]]);
  const valueOf = ({ claim, expression = "" }: ClaimMapping): unknown => {
    if (claim !== undefined) return ownValue(claims, claim);
    const result = budget.evaluate(programs.get(expression)!, variables);
    return "error" in result ? reject(`expression '${expression}' resulted in error: ${result.error}`) : result.value;
  };
  const stringsOf = (mapping: ClaimMapping, what: string): string[] => {
    const values: unknown[] = [valueOf(mapping) ?? []].flat();
    if (!values.every((value) => typeof value === "string")) reject(`${what} must be a string or a list of strings`);
    return values.filter((value) => value !== "").map((value) => `${mapping.prefix ?? ""}${value}`);
  };
  const stringOf = (mapping: ClaimMapping, what: string): string => {
    const value = valueOf(mapping);
    if (typeof value !== "string" || value === "") reject(`${what} must be a non-empty string`);
    return `${mapping.prefix ?? ""}${value}`;
  };
  const check = (rule: ValidationRule): void => {
    if (valueOf(rule) === (rule.claim === undefined ? true : (rule.requiredValue ?? ""))) return;
    reject(rule.message ?? `validation of '${rule.claim ?? rule.expression}' failed`);
  };

  claimValidationRules.forEach(check);
  if (mappings.username.claim === "email" && "email_verified" in claims && claims["email_verified"] !== true) {
    reject("email not verified");
  }
  const distributed = claims["_claim_names"] ?? {};
  if (Object.hasOwn(distributed, mappings.groups?.claim ?? "")) reject("distributed claims are not supported");
  const extra = (mappings.extra ?? []).map(
    ({ key, valueExpression }) => [key, stringsOf({ expression: valueExpression }, key)] as const,
  );
  const user = {
    username: stringOf(mappings.username, "username"),
    uid: mappings.uid === undefined ? "" : stringOf(mappings.uid, "uid"),
    groups: mappings.groups === undefined ? [] : stringsOf(mappings.groups, "groups"),
    extra: Object.fromEntries(extra.filter(([, values]) => values.length > 0)),
  };
  for (const name of [user.username, ...user.groups]) {
    if (RESERVED_NAME.test(name)) reject(`the name "${name}" is reserved for the cluster`);
    // Names are forwarded to aggregated APIs in headers, which cannot represent these.
    if (/\p{Cc}/u.test(name) || name !== name.trim()) reject("a name has control characters or surrounding spaces");
  }
  variables.set("user", user);
  userValidationRules.forEach(check);
  return user;
}

function reject(reason: string): never {
  throw new TriremeError("Unauthorized", reason);
}
