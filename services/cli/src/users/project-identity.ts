import { ROLEBINDINGS, type RoleBinding, apiVersionOf } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { parseResponse } from "../local/api.ts";

/** The RoleBinding of a project's own identity. */
export const PROJECT_BINDING = "tri.rollback";

/** A user without credentials, which has the role `edit` in one project and is only impersonated. */
const projectUser = (project: string): string => `trireme:project:${project}`;

/** Whether a RoleBinding names only the project's own identity. */
export function isProjectBinding({ metadata: { namespace = "" }, subjects = [] }: RoleBinding): boolean {
  return subjects.every(({ kind, name }) => kind === "User" && name === projectUser(namespace));
}

/**
 * Returns the identity with which an administrator applies objects that the project's users could have written. Undefined if
 * the caller may not impersonate.
 */
export async function projectIdentity(client: ApiClient, project: string): Promise<string | undefined> {
  const name = projectUser(project);
  const review = await client.raw("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {
    body: { spec: { resourceAttributes: { verb: "impersonate", resource: "users", name } } },
  });
  if (!parseResponse<{ status: { allowed: boolean } }>(review).status.allowed) return undefined;
  const apiGroup = ROLEBINDINGS.group;
  const body: RoleBinding = {
    apiVersion: apiVersionOf(ROLEBINDINGS),
    kind: ROLEBINDINGS.kind,
    metadata: { name: PROJECT_BINDING },
    roleRef: { apiGroup, kind: "ClusterRole", name: "edit" },
    subjects: [{ apiGroup, kind: "User", name }],
  };
  await client
    .resource<RoleBinding>(ROLEBINDINGS, project)
    .patch(PROJECT_BINDING, { type: "apply", body, fieldManager: "tri", force: true });
  return name;
}
