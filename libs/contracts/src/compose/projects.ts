const PROJECT_USER = "system:trireme:project:";

/** Returns the user as which the controller releases a project. It has rights only in the project's namespace. */
export const projectUser = (project: string): string => PROJECT_USER + project;

/** The inverse of {@link projectUser}. Returns undefined for other users. */
export function projectOfUser(user: string): string | undefined {
  return user.startsWith(PROJECT_USER) ? user.slice(PROJECT_USER.length) : undefined;
}

/** How long a new pod of a release must stay ready. The API truncates times to seconds, so this guarantees five. */
export const OBSERVATION_SECONDS = 6;

/** The readiness gate of new pods of a Project's `status.gatedServices`. The project controller sets its condition. */
export const SERVES_GATE = "trireme.dev/serves";

/**
 * On a request to the proxy of a pod: the Host to send. The response is then 200 with the pod's status code as its
 * body and the pod's Location, so that a client neither downloads the page nor takes the pod's error for the server's.
 */
export const PROBE_HEADER = "trireme-probe";

/** Whether a path has no escapes and no segment that starts with a dot. It then cannot leave the proxy of a pod. */
export const isPlainPath = (path: string): boolean => /^(?=\/)(?:\/[\w~-][\w.~-]*)*\/?$/.test(path);

interface SiteCheck {
  readonly host: string | undefined;
  readonly path: string | undefined;
  readonly status: number | undefined;
}

/** A host needs a dot, so that a path without its slash is an error. */
const SITE_CHECK = /^((?:[a-z\d-]{1,63}\.){1,8}[a-z\d-]{1,63})?(\/\S{0,255})?(?:(?:^| )([2-5]\d\d))?$/;

/** Parses the annotation `trireme.dev/health-probe`. Returns false for no check, and undefined if it is malformed. */
export function parseSiteCheck(text = ""): SiteCheck | false | undefined {
  if (text === "false") return false;
  const [whole, host, path, status] = SITE_CHECK.exec(text) ?? [];
  return whole && isPlainPath(path ?? "/") ? { host, path, status: Number(status) || undefined } : undefined;
}
