/**
 * The permissions of the members of a database with standbys. They are no Role, because a user who holds a permission
 * can bind it to others, and a write to Endpoints can redirect traffic. Admission limits the fields of their writes.
 */
import {
  type Ipv4Cidr,
  type KubeObject,
  type Node,
  type Pod,
  ipv4Contains,
  ipv4RangeOf,
  parseIpv4,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import {
  MEMBERS_GROUP,
  SCOPE_LABEL,
  membershipOf,
  scopeLabelOf,
  standbysNameOf,
  stateNamesOf,
} from "@trireme/contracts";
import type { Attributes } from "../request/policy.ts";
import type { MemberIdentity, User } from "../request/user.ts";
import { serviceAccountUser } from "./rbac/policies.ts";

/** Adds the identity of a member to the user of a token, if `pod`, to which the token is bound, has a generation. */
export function withMember(
  user: User,
  pod: KubeObject | undefined,
  findNode: (name: string) => Node | undefined,
): User {
  const scope = scopeLabelOf(pod);
  const workload = pod && membershipOf(pod)?.workload;
  if (scope === undefined || workload === undefined) return user;
  const { name, namespace = "", uid = "" } = pod!.metadata;
  if (user.name !== serviceAccountUser(namespace, standbysNameOf(workload))) return user;
  const sources = sourcesOf(findNode((pod as Pod).spec.nodeName ?? ""));
  const member = { namespace, workload, pod: name, podUid: uid, scope, sources };
  return { ...user, groups: [...user.groups, MEMBERS_GROUP], member };
}

/** A pod reaches a server on its own machine from its own address, and the other servers from that of its node. */
function sourcesOf(node: Node | undefined): Ipv4Cidr[] {
  const addresses = node?.status?.addresses?.map(({ address }) => `${address}/32`) ?? [];
  return [...addresses, node?.spec?.podCIDR ?? ""].flatMap((text) => ipv4RangeOf(text) ?? []);
}

/**
 * Throws Unauthorized unless a member's request comes directly from its node. A superuser of the database can read the
 * token. The ingress proxy connects from a node's address, but always sets `X-Forwarded-For`.
 */
export function checkMemberSource(
  { pod, sources }: MemberIdentity,
  remoteAddress: string | undefined,
  forwardedFor: string | undefined,
): void {
  const address = parseIpv4(remoteAddress);
  const isDirect = forwardedFor === undefined;
  if (isDirect && address !== undefined && sources.some((range) => ipv4Contains(range, address))) return;
  const source = isDirect ? remoteAddress : "a proxy";
  throw new TriremeError(
    "Unauthorized",
    `Unauthorized: the token of ${pod} works only from its node, not from ${source}`,
  );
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
