import { unescape } from "node:querystring";
import { TriremeError } from "@trireme/base";
import { projectOfUser } from "@trireme/contracts";
import type { Attributes } from "../request/policy.ts";
import { AUTHENTICATED, ANONYMOUS, AUTHORITY, HOST_ID, type User } from "../request/user.ts";

/** Returns the values of a header by its lower-case name. */
export type Headers = (name: string) => readonly string[];

const SERVICE_ACCOUNT = /^system:serviceaccount:([a-z0-9-]+):([a-z0-9.-]+)$/;

const EXTRA_PREFIX = "impersonate-extra-";

/** Returns the user that a request impersonates (`Impersonate-*` headers). `names` lists the request's headers. */
export function requestedUser(headers: Headers, names: readonly string[]): User | undefined {
  const [name] = headers("impersonate-user");
  const groups = headers("impersonate-group").filter((group) => group !== "");
  const [uid] = headers("impersonate-uid");
  const extra = names.filter((one) => one.startsWith(EXTRA_PREFIX)).map((one) => [extraKey(one), headers(one)]);
  if (name === undefined || name === "") {
    if (groups.length === 0 && uid === undefined && extra.length === 0) return undefined;
    throw new TriremeError(
      "BadRequest",
      "requested groups, uid or extra without impersonating a user: set Impersonate-User too",
    );
  }
  return {
    name,
    groups,
    ...(uid === undefined ? {} : { uid }),
    ...(extra.length === 0 ? {} : { extra: Object.fromEntries(extra) }),
  };
}

/** Returns the percent-decoded key of a header. Rejects the keys that only a node's certificate may provide. */
function extraKey(header: string): string {
  const key = unescape(header.slice(EXTRA_PREFIX.length));
  if (key !== HOST_ID && key !== AUTHORITY) return key;
  throw new TriremeError("BadRequest", `the extra "${key}" is taken from certificates and cannot be impersonated`);
}

/** Returns the permissions that impersonating `user` requires. */
export function impersonationRights(user: User): Attributes[] {
  const account = SERVICE_ACCOUNT.exec(user.name);
  const verb = "impersonate";
  // RBAC cannot match a prefix of names, so the users of projects are a subresource.
  const ofProject = projectOfUser(user.name) !== undefined && { subresource: "projects" };
  return [
    account === null
      ? { verb, group: "", resource: "users", ...ofProject, name: user.name }
      : { verb, group: "", resource: "serviceaccounts", namespace: account[1], name: account[2] },
    ...user.groups.map((name) => ({ verb, group: "", resource: "groups", name })),
    ...(user.uid === undefined ? [] : [{ verb, group: "authentication.k8s.io", resource: "uids", name: user.uid }]),
    ...Object.entries(user.extra ?? {}).flatMap(([subresource, values]) =>
      values.map((name) => ({ verb, group: "authentication.k8s.io", resource: "userextras", subresource, name })),
    ),
  ];
}

/** Adds the implicit groups, such as `system:authenticated`, to an impersonated user. */
export function impersonated(user: User): User {
  if (user.name === ANONYMOUS.name) return { ...user, groups: [...new Set([...user.groups, ...ANONYMOUS.groups])] };
  const account = SERVICE_ACCOUNT.exec(user.name);
  const own = account === null || user.groups.length > 0 ? [] : serviceAccountGroups(account[1]!);
  return { ...user, groups: [...new Set([...user.groups, ...own, AUTHENTICATED])] };
}

export function serviceAccountGroups(namespace: string): string[] {
  return ["system:serviceaccounts", `system:serviceaccounts:${namespace}`];
}
