import { type RuleValues, accessValues } from "@trireme/api-machinery";
import type { Authorizer } from "../auth/authorizer.ts";
import { impersonated } from "../auth/impersonation.ts";
import type { User } from "../request/user.ts";
import { type ReviewBody, type ReviewedRequest, namespaceOf } from "./reviewed-request.ts";

/** Returns the variables that the expressions of webhooks and admission policies can refer to. */
export function ruleValues(request: ReviewedRequest, body: ReviewBody, authorizer: Authorizer): RuleValues {
  const { resource, subresource, user } = request;
  const { name, namespace } = (request.object ?? request.old)!.metadata;
  const requested = {
    group: resource.group,
    resource: resource.resource,
    ...(subresource === undefined ? {} : { subresource }),
    ...(namespace === undefined ? {} : { namespace }),
    name: name!,
  };
  return new Map<string, unknown>([
    ["object", body.object],
    ["oldObject", body.oldObject],
    ["request", body],
    ["namespaceObject", resource.namespaced ? (namespaceOf(request) ?? null) : null],
    ...accessValues(accessOf(authorizer, user), requested),
  ]);
}

function accessOf(authorizer: Authorizer, user: User): Parameters<typeof accessValues>[0] {
  return ({ verb, path, group = "", resource = "", accountNamespace, accountName, ...more }) => {
    const account = `system:serviceaccount:${accountNamespace}:${accountName}`;
    const by = accountName === undefined ? user : impersonated({ name: account, groups: [] });
    const decision =
      path === undefined
        ? authorizer.authorize(by, { ...more, verb, group, resource })
        : authorizer.authorizePath(by, verb, path);
    return { allowed: decision.allowed, reason: decision.allowed ? "" : decision.reason };
  };
}
