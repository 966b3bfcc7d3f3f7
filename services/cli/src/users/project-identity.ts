import type { RoleBinding } from "@trireme/api";

/** The RoleBinding that the rollbacks of earlier releases have left behind. */
export const PROJECT_BINDING = "tri.rollback";

/** A user without credentials, which has the role `edit` in one project and is only impersonated. */
const projectUser = (project: string): string => `trireme:project:${project}`;

/** Whether a RoleBinding names only the project's own identity. */
export function isProjectBinding({ metadata: { namespace = "" }, subjects = [] }: RoleBinding): boolean {
  return subjects.every(({ kind, name }) => kind === "User" && name === projectUser(namespace));
}
