/** A user of a project is a ServiceAccount in a namespace that no tenant can access, and a RoleBinding in the project. */
import {
  type KubeObject,
  NAMESPACES,
  ROLEBINDINGS,
  ROLES as ROLE_RESOURCE,
  type Role,
  type RoleBinding,
  SERVICEACCOUNTS,
  type TokenRequest,
  formatTime,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  EXPIRES_ANNOTATION,
  IMAGES_RESOURCE,
  PROJECT_LABEL,
  REQUESTERS,
  ROLE_LABEL,
  USERS_NAMESPACE,
  USER_LABEL,
} from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";

export const ROLES = ["view", "edit", "admin"] as const;

/** The permissions of `--images-from` in the other project. Its revisions are stored in Secrets. */
const PROMOTER: Role = {
  metadata: { name: "tri.images-from" },
  rules: [
    { verbs: ["get"], apiGroups: [IMAGES_RESOURCE.group], resources: [IMAGES_RESOURCE.resource, "projects"] },
    { verbs: ["list"], apiGroups: [IMAGES_RESOURCE.group], resources: ["healthreports"] },
    { verbs: ["list"], apiGroups: [""], resources: ["secrets"] },
  ],
};

export interface User {
  readonly name: string;
  readonly project: string;
  readonly role: string;
  /** RFC 3339. */
  readonly expires: string;
  /** The name of the ServiceAccount and of the RoleBinding. */
  readonly account: string;
}

/** Returns the users of all projects, sorted by project and name. */
export async function listUsers(client: ApiClient): Promise<User[]> {
  const accounts = client.resource<KubeObject>(SERVICEACCOUNTS, USERS_NAMESPACE);
  const { items } = await accounts.list({ labelSelector: USER_LABEL });
  return items.map(({ metadata: { name, labels = {}, annotations = {} } }) => ({
    name: labels[USER_LABEL] ?? "",
    project: labels[PROJECT_LABEL] ?? "",
    role: labels[ROLE_LABEL] ?? "",
    expires: annotations[EXPIRES_ANNOTATION] ?? "",
    account: name,
  }));
}

export function isExpired({ expires }: User, nowMs: number): boolean {
  return Date.parse(expires) <= nowMs;
}

/** Creates a user in an existing namespace, and returns it with its only token. */
export async function createUser(
  client: ApiClient,
  { name, project, role }: Pick<User, "name" | "project" | "role">,
  lifeMs: number,
  imagesFrom?: string,
): Promise<{ readonly user: User; readonly token: string }> {
  await createNamespace(client, USERS_NAMESPACE);
  const accounts = client.resource<KubeObject>(SERVICEACCOUNTS, USERS_NAMESPACE);
  const labels = { [USER_LABEL]: name, [PROJECT_LABEL]: project, [ROLE_LABEL]: role };
  const expires = formatTime(Date.now() + lifeMs);
  // With a random suffix, a RoleBinding that names a removed user does not apply to a new one of the same name.
  const account = `user.${project}.${name}.${crypto.randomUUID().slice(0, 8)}`;
  const user = { name, project, role, expires, account };
  await accounts.create({ metadata: { name: account, labels, annotations: { [EXPIRES_ANNOTATION]: expires } } });
  const bind = (namespace: string, kind: string, roleName: string) =>
    client.resource<RoleBinding>(ROLEBINDINGS, namespace).create({
      metadata: { name: account, labels },
      roleRef: { apiGroup: ROLEBINDINGS.group, kind, name: roleName },
      subjects: [{ kind: "ServiceAccount", namespace: USERS_NAMESPACE, name: account }],
    });
  try {
    await bind(project, "ClusterRole", role);
    if (imagesFrom !== undefined) {
      await ignoring("AlreadyExists", client.resource<Role>(ROLE_RESOURCE, imagesFrom).create(PROMOTER));
      await bind(imagesFrom, "Role", PROMOTER.metadata.name);
    }
    const spec = { expirationSeconds: lifeMs / 1000 };
    const { status } = (await accounts.subresource("POST", account, "token", { spec })) as TokenRequest;
    const token = status?.token ?? "";
    const claims = JSON.parse(Buffer.from(token.split(".")[1]!, "base64url").toString()) as Record<string, unknown>;
    const annotations = { [REQUESTERS]: JSON.stringify(claims[REQUESTERS] ?? []) };
    await accounts.patch(account, { type: "merge", body: { metadata: { annotations } } });
    return { user, token };
  } catch (thrown) {
    await removeUser(client, user);
    throw thrown;
  }
}

/** Deleting the ServiceAccount invalidates the token, so it comes first. */
export async function removeUser(client: ApiClient, { account }: User): Promise<void> {
  await ignoreNotFound(client.resource<KubeObject>(SERVICEACCOUNTS, USERS_NAMESPACE).delete(account));
  const { items } = await client
    .resource<RoleBinding>(ROLEBINDINGS)
    .list({ fieldSelector: `metadata.name=${account}` });
  for (const { metadata } of items)
    await ignoreNotFound(client.resource<RoleBinding>(ROLEBINDINGS, metadata.namespace).delete(account));
}

/** Creates a namespace unless it exists. Returns whether it was created. */
export async function createNamespace(
  client: ApiClient,
  name: string,
  labels: Record<string, string> = {},
): Promise<boolean> {
  const namespaces = client.resource<KubeObject>(NAMESPACES);
  // A user of the project may read its Namespace, but not try to create it.
  if ((await ignoreNotFound(namespaces.get(name))) !== undefined) return false;
  return (await ignoring("AlreadyExists", namespaces.create({ metadata: { name, labels } }))) !== undefined;
}

export async function listBindings(client: ApiClient, project?: string): Promise<readonly RoleBinding[]> {
  return (await client.resource<RoleBinding>(ROLEBINDINGS, project).list()).items;
}

/** Whether a RoleBinding is the one that was created for a user, and still has no other subject. Pure. */
export function isBindingOf({ account, project }: User, { metadata, subjects = [] }: RoleBinding): boolean {
  return (
    metadata.namespace === project &&
    metadata.name === account &&
    subjects.length === 1 &&
    subjects.every(
      ({ kind, namespace, name }) => `${kind}/${namespace}/${name}` === `ServiceAccount/${USERS_NAMESPACE}/${account}`,
    )
  );
}
