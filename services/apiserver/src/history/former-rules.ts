import type { KubeObject, PolicyRule, Role, RoleBinding } from "@trireme/api";
import { parseJson } from "@trireme/base";
import { controllerUser } from "@trireme/contracts";
import { type PolicySource, rulesOf } from "../auth/rbac/policies.ts";
import { type User, accountNamespace } from "../request/user.ts";
import type { HistoryRecord, Row } from "./records.ts";
import type { Segments } from "./segments.ts";

const RESOURCES = ["rolebindings.rbac.authorization.k8s.io", "roles.rbac.authorization.k8s.io"];

/** Maximum segments to decode. A namespace with thousands of RoleBindings may need more, and then grants less. */
const MAX_SEGMENTS = 4;

/** Returns the rules that the RoleBindings of a deleted namespace granted to a user at its deletion. */
export async function formerRules(
  segments: Segments,
  current: PolicySource,
  user: User,
  { namespace, namespaceUid }: Row,
): Promise<readonly PolicyRule[]> {
  // A ServiceAccount of the new namespace is not the one that had its name.
  if (accountNamespace(user.name) === namespace) return [];
  const isWanted = ({ entry, namespaceUid: uid }: Row): boolean =>
    uid === namespaceUid &&
    entry.type === "change" &&
    entry.verb === "delete" &&
    entry.user === controllerUser("namespace-controller") &&
    entry.object.apiVersion.startsWith("rbac.authorization.k8s.io/");
  const records: HistoryRecord[] = [];
  let decoded = 0;
  for (const segment of segments.all()) {
    const { stream, summary } = segment;
    if (stream.namespace !== namespace || stream.source === "event") continue;
    if (summary !== undefined && !RESOURCES.some((resource) => summary.resources.has(resource))) continue;
    if (!(await segments.rows(segment)).some(isWanted)) continue;
    records.push(...(await segments.records(segment, 0, Infinity)).filter(({ row }) => isWanted(row)));
    if (++decoded === MAX_SEGMENTS) break;
  }
  const deleted = records.map(({ objects }) => (parseJson(`{${objects}}`) as { before: KubeObject }).before);
  const roles = new Map(
    deleted.filter(({ kind }) => kind === "Role").map((role) => [role.metadata.name, role as Role]),
  );
  const source: PolicySource = {
    role: (_, name) => roles.get(name),
    roleBindings: () => deleted.filter(({ kind }) => kind === "RoleBinding") as RoleBinding[],
    clusterRole: (name) => current.clusterRole(name),
    clusterRoleBindings: () => [],
  };
  return rulesOf(source, user, namespace).rules;
}
