/**
 * The permissions of the members of a database with standbys. They are no Role, because a user who holds a permission
 * can bind it to others, and a write to Endpoints can redirect traffic. Admission limits the fields of their writes.
 */
import type { KubeObject } from "@trireme/api";
import {
  MEMBERS_GROUP,
  SCOPE_LABEL,
  membershipOf,
  scopeLabelOf,
  standbysNameOf,
  stateNamesOf,
} from "@trireme/extensions";
import type { Attributes } from "../request/policy.ts";
import type { MemberIdentity, User } from "../request/user.ts";
import { serviceAccountUser } from "./rbac/policies.ts";

/** Adds the identity of a member to the user of a token, if `pod`, to which the token is bound, has a generation. */
export function withMember(user: User, pod: KubeObject | undefined): User {
  const [scope, workload] = [scopeLabelOf(pod), pod && membershipOf(pod)?.workload];
  if (scope === undefined || workload === undefined) return user;
  const { name, namespace = "", uid = "" } = pod!.metadata;
  if (user.name !== serviceAccountUser(namespace, standbysNameOf(workload))) return user;
  const member = { namespace, workload, pod: name, podUid: uid, scope };
  return { ...user, groups: [...user.groups, MEMBERS_GROUP], member };
}

/** Allows the requests of Patroni's `dcs/kubernetes.py`, except for creations and deletions. */
export function isAllowedToMember(member: MemberIdentity, request: Attributes): boolean {
  const { group, labelSelector = "", name = "", namespace, resource, subresource, verb } = request;
  if (group !== "" || subresource || (resource !== "pods" && resource !== "endpoints")) return false;
  // Patroni reads the addresses of the servers, so that it can leave one that has died.
  if (verb === "get" && `${resource}/${namespace}/${name}` === "endpoints/default/kubernetes") return true;
  if (namespace !== member.namespace) return false;
  // The environment of other pods may have passwords.
  if (verb === "list" || verb === "watch") return labelSelector.split(",").includes(`${SCOPE_LABEL}=${member.scope}`);
  const own = resource === "pods" ? [member.pod] : stateNamesOf(member.scope);
  return (verb === "get" || verb === "patch") && own.includes(name);
}
