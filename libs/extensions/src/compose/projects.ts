const PROJECT_USER = "system:trireme:project:";

/** Returns the user as which the controller releases a project. It has rights only in the project's namespace. */
export const projectUser = (project: string): string => PROJECT_USER + project;

/** The inverse of {@link projectUser}. Returns undefined for other users. */
export function projectOfUser(user: string): string | undefined {
  return user.startsWith(PROJECT_USER) ? user.slice(PROJECT_USER.length) : undefined;
}

/** The readiness gate of new pods of a Project's `status.gatedServices`. The project controller sets its condition. */
export const SERVES_GATE = "trireme.dev/serves";
