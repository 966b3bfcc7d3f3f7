/** Resolves a user's RBAC rules from roles and bindings. */
import type { ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef, Subject } from "@trireme/api";
import type { User } from "../../request/user.ts";

export interface PolicySource {
  role(namespace: string, name: string): Role | undefined;
  clusterRole(name: string): ClusterRole | undefined;
  roleBindings(namespace: string): readonly RoleBinding[];
  clusterRoleBindings(): readonly ClusterRoleBinding[];
}

/** A user's resolved rules, and an error for each bound role that does not exist. */
export interface Resolved {
  readonly rules: readonly PolicyRule[];
  /** For example `clusterrole.rbac.authorization.k8s.io "x" not found`. */
  readonly errors: readonly string[];
}

/**
 * Returns the rules of a user in a namespace, or the cluster-wide ones if `namespace` is empty. Bindings to missing
 * roles grant nothing. Each role counts once, so the result is no larger than the stored roles.
 */
export function rulesOf(source: PolicySource, user: User, namespace: string): Resolved {
  const rules: PolicyRule[] = [];
  const errors: string[] = [];
  const taken = new Set<string>();
  const take = (ref: RoleRef, inNamespace: string): void => {
    const key = `${ref.kind}/${ref.name}`;
    if (taken.has(key)) return;
    taken.add(key);
    const found = rulesOfRole(source, ref, inNamespace);
    if (found === undefined) errors.push(`${roleName(ref)} "${ref.name}" not found`);
    else rules.push(...found);
  };
  for (const { roleRef, subjects = [] } of source.clusterRoleBindings()) {
    if (subjects.some((subject) => isSubject(subject, user, ""))) take(roleRef, "");
  }
  if (namespace !== "") {
    for (const { roleRef, subjects = [] } of source.roleBindings(namespace)) {
      if (subjects.some((subject) => isSubject(subject, user, namespace))) take(roleRef, namespace);
    }
  }
  return { rules, errors };
}

/**
 * Returns the rules of a binding's role, or undefined if it does not exist. `namespace` is empty for
 * ClusterRoleBindings.
 */
function rulesOfRole(source: PolicySource, ref: RoleRef, namespace: string): readonly PolicyRule[] | undefined {
  const role = ref.kind === "Role" ? source.role(namespace, ref.name) : source.clusterRole(ref.name);
  return role === undefined ? undefined : (role.rules ?? []);
}

/** Returns the qualified role kind for error messages, e.g. `role.rbac.authorization.k8s.io`. */
export function roleName(ref: RoleRef): string {
  return `${ref.kind.toLowerCase()}.rbac.authorization.k8s.io`;
}

export function isSubject(subject: Subject, user: User, namespace: string): boolean {
  switch (subject.kind) {
    case "User":
      return subject.name === user.name;
    case "Group":
      return user.groups.includes(subject.name);
    case "ServiceAccount":
      return user.name === serviceAccountUser(subject.namespace || namespace, subject.name);
    default:
      return false;
  }
}

/** Returns the user name of a ServiceAccount. */
export function serviceAccountUser(namespace: string, name: string): string {
  return `system:serviceaccount:${namespace}:${name}`;
}
