import {
  CLUSTERROLES,
  type ClusterRole,
  type ClusterRoleBinding,
  type PolicyRule,
  ROLES,
  type Resource,
  type Role,
  type RoleBinding,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { AdmissionPlugin } from "../plugin.ts";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { deepEqual } from "../../registry/equality.ts";
import type { Authorizer } from "../../auth/authorizer.ts";
import { describeRules, quoted, uncovered } from "../../auth/rbac/cover.ts";
import { ALL } from "../../auth/rbac/rules.ts";
import type { User } from "../../request/user.ts";

const GROUP = "rbac.authorization.k8s.io";

/** Permissions required to set an aggregationRule, since aggregation can later pull in arbitrary rules. */
const FULL_AUTHORITY: readonly PolicyRule[] = [
  { verbs: [ALL], apiGroups: [ALL], resources: [ALL] },
  { verbs: [ALL], nonResourceURLs: [ALL] },
];

/**
 * Prevents privilege escalation (Kubernetes' `pkg/registry/rbac`). To write a role, a user must hold all its
 * permissions or the `escalate` verb; to write a binding, all permissions of the referenced role or the `bind` verb.
 */
export function rbacEscalation(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "RBACEscalation",
    appliesTo: ({ resource }) => resource.group === GROUP,
    validate(request) {
      const { user, resource, object, old } = request;
      if (resource.resource.endsWith("roles"))
        checkRole(authorizer, user, resource, object as Role, old as Role | undefined);
      else checkBinding(authorizer, request, object as RoleBinding, old as RoleBinding | undefined);
      return [];
    },
  };
}

function checkRole(
  authorizer: Authorizer,
  user: User,
  resource: Resource,
  next: Role | ClusterRole,
  current: Role | ClusterRole | undefined,
): void {
  if (current !== undefined && deepEqual(grants(next), grants(current))) return;
  const { name, namespace } = next.metadata;
  const want = { group: GROUP, resource: resource.resource, namespace, name };
  if (authorizer.authorize(user, { ...want, verb: "escalate" }).allowed) return;
  checkHeld(authorizer, user, resource, name, namespace, next.rules ?? []);
  const aggregates = [next, current].some((role) => (role as ClusterRole | undefined)?.aggregationRule !== undefined);
  if (!aggregates) return;
  const { rules } = authorizer.rulesOf(user, namespace ?? "");
  if (uncovered(rules, FULL_AUTHORITY).length === 0) return;
  throw forbidden(resource, name, "must have cluster-admin privileges to use an aggregationRule");
}

/** The fields of a role that grant permissions. */
function grants(role: Role | ClusterRole): unknown {
  return { rules: role.rules ?? [], aggregation: (role as ClusterRole).aggregationRule ?? null };
}

function checkBinding(
  authorizer: Authorizer,
  { user, resource, cluster }: AdmissionRequest,
  next: RoleBinding | ClusterRoleBinding,
  current: RoleBinding | ClusterRoleBinding | undefined,
): void {
  if (current !== undefined && deepEqual(next.subjects ?? [], current.subjects ?? [])) return;
  const { name, namespace } = next.metadata;
  const { roleRef } = next;
  const role = { group: GROUP, resource: `${roleRef.kind.toLowerCase()}s`, name: roleRef.name };
  if (authorizer.authorize(user, { ...role, namespace, verb: "bind" }).allowed) return;
  const found =
    roleRef.kind === "Role"
      ? cluster.peek(ROLES as Resource, namespace, roleRef.name)
      : cluster.peek(CLUSTERROLES as Resource, undefined, roleRef.name);
  if (found === undefined) {
    throw new TriremeError("NotFound", `${role.resource}.${GROUP} "${roleRef.name}" not found`, {
      details: { name: roleRef.name, group: GROUP, kind: role.resource },
    });
  }
  checkHeld(authorizer, user, resource, name, namespace, (found as Role).rules ?? []);
}

function checkHeld(
  authorizer: Authorizer,
  user: User,
  resource: Resource,
  name: string,
  namespace: string | undefined,
  wanted: readonly PolicyRule[],
): void {
  const held = authorizer.rulesOf(user, namespace ?? "");
  const missing = uncovered(held.rules, wanted);
  if (missing.length === 0) return;
  const errors = held.errors.length === 0 ? "" : `; resolution errors: ${quoted(held.errors)}`;
  throw forbidden(
    resource,
    name,
    `user ${JSON.stringify(user.name)} (groups=${quoted(user.groups)}) is attempting to grant RBAC permissions not currently held:\n${describeRules(missing).join("\n")}${errors}`,
  );
}
