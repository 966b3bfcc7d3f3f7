/** Reconciliation of existing default roles (Kubernetes' `pkg/registry/rbac/reconciliation`). */
import type { ClusterRole, ClusterRoleBinding, Role, RoleBinding, Subject } from "@trireme/api";
import { deepEqual } from "../registry/equality.ts";
import { uncovered } from "../auth/rbac/cover.ts";
import { AUTOUPDATE } from "./default-roles.ts";

/** How to reconcile an object. `replace` deletes and recreates it, because a binding's `roleRef` is immutable. */
export type Reconciliation<T> =
  | { readonly kind: "keep" }
  | { readonly kind: "update"; readonly object: T }
  | { readonly kind: "replace" };

const KEEP = { kind: "keep" } as const;

/** Adds missing permissions and keeps those that users have added. */
export function reconcileRole<T extends Role | ClusterRole>(wanted: T, present: T): Reconciliation<T> {
  if (isProtected(present)) return KEEP;
  const missing = uncovered(present.rules ?? [], wanted.rules ?? []);
  const metadata = withMetadata(wanted, present);
  if (missing.length === 0 && metadata === undefined) return KEEP;
  // Append whole rules rather than only the uncovered permissions, to keep the role readable.
  const added = (wanted.rules ?? []).filter((rule) => uncovered(present.rules ?? [], [rule]).length > 0);
  const rules = [...(present.rules ?? []), ...added];
  return { kind: "update", object: { ...present, rules, ...(metadata === undefined ? {} : { metadata }) } };
}

/** Adds missing subjects. Recreates the binding if its `roleRef` differs. */
export function reconcileBinding<T extends RoleBinding | ClusterRoleBinding>(wanted: T, present: T): Reconciliation<T> {
  if (isProtected(present)) return KEEP;
  if (!deepEqual(wanted.roleRef, present.roleRef)) return { kind: "replace" };
  const known = present.subjects ?? [];
  const missing = (wanted.subjects ?? []).filter((one) => !known.some((other) => sameSubject(one, other)));
  const metadata = withMetadata(wanted, present);
  if (missing.length === 0 && metadata === undefined) return KEEP;
  const subjects = [...known, ...missing];
  return { kind: "update", object: { ...present, subjects, ...(metadata === undefined ? {} : { metadata }) } };
}

function isProtected(present: Role | ClusterRole | RoleBinding | ClusterRoleBinding): boolean {
  return present.metadata.annotations?.[AUTOUPDATE] === "false";
}

function sameSubject(a: Subject, b: Subject): boolean {
  return a.kind === b.kind && a.name === b.name && (a.namespace ?? "") === (b.namespace ?? "");
}

/** Returns the metadata with missing labels added, or undefined if none is missing. */
function withMetadata<T extends Role | ClusterRole | RoleBinding | ClusterRoleBinding>(
  wanted: T,
  present: T,
): T["metadata"] | undefined {
  const { labels = {} } = present.metadata;
  const missing = Object.entries(wanted.metadata.labels ?? {}).filter(([key, value]) => labels[key] !== value);
  if (missing.length === 0) return undefined;
  return { ...present.metadata, labels: { ...labels, ...Object.fromEntries(missing) } };
}
