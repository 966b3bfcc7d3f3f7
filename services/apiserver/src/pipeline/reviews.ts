import { X509Certificate } from "node:crypto";
import {
  type KubeObject,
  type LocalSubjectAccessReview,
  type NonResourceAttributes,
  type ResourceAttributes,
  type Resource,
  type SelfSubjectAccessReview,
  type SelfSubjectReview,
  type SelfSubjectRulesReview,
  type SubjectAccessReview,
  type SubjectAccessReviewStatus,
  type SubjectRulesReviewStatus,
  type TokenReview,
  decodeStrict,
  invalidObject,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { CERTIFICATE_EXTRA } from "@trireme/client";
import type { Authorizer, RulesOfUser } from "../auth/authorizer.ts";
import { credentialOfCertificate } from "../auth/client-certificate.ts";
import type { Credential } from "../auth/tokens/claims.ts";
import type { Attributes } from "../request/policy.ts";
import { AUTHENTICATED, type User } from "../request/user.ts";
import { adoptPath } from "../registry/metadata.ts";
import type { TokenAuthority } from "../auth/tokens/token-authority.ts";
import type { AccessControl } from "./access-control.ts";
import { reviewToken } from "./token-requests.ts";
import type { Caller, Target, WriteOptions, Written } from "../request/request.ts";

export interface ReviewParts {
  readonly access: AccessControl;
  readonly authorizer: Authorizer;
  readonly tokens: TokenAuthority;
}

/** Evaluates an access or token review and returns it with its status filled in. */
export async function answerReview(
  parts: ReviewParts,
  caller: Caller,
  { resource, namespace }: Target,
  body: unknown,
  options: WriteOptions,
): Promise<Written> {
  const decoded = decodeStrict(resource, body, options.fieldValidation ?? "Ignore", options.repeated);
  const review = adoptPath(resource, decoded.object, namespace);
  const status = await statusOf(parts, caller, resource, review, namespace);
  return { object: { ...review, status } as KubeObject, created: true, warnings: decoded.warnings };
}

async function statusOf(
  { access, authorizer, tokens }: ReviewParts,
  { user }: Caller,
  resource: Resource,
  review: KubeObject,
  namespace: string | undefined,
): Promise<object> {
  switch (resource.resource) {
    case "selfsubjectreviews":
      return selfSubjectStatus(user);
    case "tokenreviews":
      return reviewToken(tokens, review as TokenReview);
    case "selfsubjectrulesreviews": {
      const { spec } = review as SelfSubjectRulesReview;
      if (!spec?.namespace) throw new TriremeError("BadRequest", "no namespace on request");
      return rulesStatus(authorizer.rulesOf(user, spec.namespace));
    }
    case "selfsubjectaccessreviews": {
      const { spec } = review as SelfSubjectAccessReview;
      return accessStatus(access, resource, user, spec ?? {});
    }
    case "subjectaccessreviews": {
      const certificate = certificateIn(resource, review as SubjectAccessReview);
      const reason = certificate && (await tokens.problemOf(certificate));
      if (reason !== undefined) return { allowed: false, reason };
      return accessStatus(access, resource, subjectOf(resource, review as SubjectAccessReview), specOf(review));
    }
    default: {
      const { spec } = review as LocalSubjectAccessReview;
      const requested = spec?.resourceAttributes?.namespace;
      if (requested !== undefined && requested !== namespace) {
        const message = `must match metadata.namespace: "${requested}" is not "${namespace}"`;
        throw wrong(resource, "spec.resourceAttributes.namespace", message);
      }
      if (spec?.nonResourceAttributes !== undefined) {
        throw wrong(resource, "spec.nonResourceAttributes", "disallowed on this kind of request");
      }
      return accessStatus(access, resource, subjectOf(resource, review as SubjectAccessReview), specOf(review));
    }
  }
}

interface AccessSpec {
  readonly resourceAttributes?: ResourceAttributes;
  readonly nonResourceAttributes?: NonResourceAttributes;
}

function specOf(review: KubeObject): AccessSpec {
  return (review as { spec?: AccessSpec }).spec ?? {};
}

function subjectOf(resource: Resource, { spec }: SubjectAccessReview): User {
  const { user = "", groups = [], uid } = spec ?? {};
  if (user === "" && groups.length === 0)
    throw wrong(resource, "spec.user", "at least one of user or group must be specified");
  return { name: user, groups, ...(uid === undefined ? {} : { uid }) };
}

/** Returns the certificate that an agent has verified and passes on for a check of its revocation. */
function certificateIn(resource: Resource, { spec }: SubjectAccessReview): Credential | undefined {
  const data = spec?.extra?.[CERTIFICATE_EXTRA]?.[0];
  if (data === undefined) return undefined;
  try {
    return credentialOfCertificate(new X509Certificate(Buffer.from(data, "base64")).toLegacyObject());
  } catch {
    throw wrong(resource, `spec.extra[${CERTIFICATE_EXTRA}]`, "must be a client certificate in DER and base64");
  }
}

async function accessStatus(
  access: AccessControl,
  resource: Resource,
  user: User,
  { resourceAttributes: of, nonResourceAttributes: path }: AccessSpec,
): Promise<SubjectAccessReviewStatus> {
  if ((of === undefined) === (path === undefined)) {
    const problem = "exactly one of nonResourceAttributes or resourceAttributes must be specified";
    throw wrong(resource, "spec.resourceAttributes", problem);
  }
  const decision =
    of === undefined
      ? await access.decidePath(user, path!.verb ?? "", path!.path ?? "")
      : await access.decide(user, attributesOf(of));
  if (decision.allowed) return { allowed: true };
  return decision.reason === "" ? { allowed: false } : { allowed: false, reason: decision.reason };
}

function attributesOf({ verb, group, resource, subresource, namespace, name }: ResourceAttributes): Attributes {
  return { verb: verb ?? "", group: group ?? "", resource: resource ?? "", subresource, namespace, name };
}

function rulesStatus({ rules, errors, incomplete }: RulesOfUser): SubjectRulesReviewStatus {
  const problems = [...errors, ...(incomplete === undefined ? [] : [incomplete])];
  return {
    resourceRules: rules.filter((rule) => rule.nonResourceURLs === undefined).map((rule) => ({ ...rule })),
    nonResourceRules: rules
      .filter((rule) => rule.nonResourceURLs !== undefined)
      .map(({ verbs, nonResourceURLs }) => ({ verbs, nonResourceURLs: nonResourceURLs! })),
    incomplete: problems.length > 0,
    ...(problems.length === 0 ? {} : { evaluationError: problems.join(", ") }),
  };
}

function selfSubjectStatus({ name, groups, uid, extra }: User): SelfSubjectReview["status"] & object {
  // Users authenticated by client certificate also belong to `system:authenticated`.
  const all = groups.includes(AUTHENTICATED) || name === "system:anonymous" ? groups : [...groups, AUTHENTICATED];
  const userInfo = {
    username: name,
    groups: [...all],
    ...(uid === undefined ? {} : { uid }),
    ...(extra ? { extra } : {}),
  };
  return { userInfo };
}

function wrong(resource: Resource, field: string, message: string): TriremeError {
  return invalidObject(resource, "", [{ field, reason: "FieldValueInvalid", message: `Invalid value: ${message}` }]);
}
