import { type ErrorCode, TriremeError, errorFrom } from "@trireme/base";
import type { Status } from "../schema/meta.ts";
import { type Resource, groupResource } from "../schema/resource.ts";
import type { FieldError } from "../values/field-error.ts";
import { shorten } from "../values/shorten.ts";

export const HTTP_STATUS: Readonly<Record<ErrorCode, number>> = {
  BadRequest: 400,
  Unauthorized: 401,
  Forbidden: 403,
  NotFound: 404,
  MethodNotAllowed: 405,
  NotAcceptable: 406,
  AlreadyExists: 409,
  Conflict: 409,
  Fenced: 409,
  Gone: 410,
  Expired: 410,
  RequestEntityTooLarge: 413,
  UnsupportedMediaType: 415,
  Invalid: 422,
  TooManyRequests: 429,
  Cancelled: 499,
  InternalError: 500,
  Unknown: 500,
  BadGateway: 502,
  ServiceUnavailable: 503,
  NotLeader: 503,
  Timeout: 504,
};

/** Limits on error response size, so that a request cannot trigger a huge response. */
const MAX_MESSAGE_LENGTH = 32 * 1024;
const MAX_CAUSES = 100;

/** Converts an error to a `Status` response body. */
export function statusOf(thrown: unknown): Status {
  const error = errorFrom(thrown);
  const { causes, continue: continueToken, ...details } = error.details;
  const hasDetails = causes !== undefined || Object.keys(details).length > 0;
  return {
    kind: "Status",
    apiVersion: "v1",
    metadata: continueToken === undefined ? {} : { continue: continueToken },
    status: "Failure",
    message: shorten(error.message, MAX_MESSAGE_LENGTH),
    reason: error.code,
    ...(hasDetails
      ? { details: { ...details, ...(causes ? { causes: causes.slice(0, MAX_CAUSES).map((c) => ({ ...c })) } : {}) } }
      : {}),
    code: HTTP_STATUS[error.code],
  };
}

/** Returns a 422 Invalid error that lists the invalid fields. */
export function invalidObject(
  resource: Pick<Resource, "group" | "kind">,
  name: string,
  errors: readonly FieldError[],
): TriremeError {
  const lines = errors.map((e) => `${e.field}: ${e.message}`);
  const list = lines.length === 1 ? lines[0] : `[${lines.join(", ")}]`;
  const kind = resource.group === "" ? resource.kind : `${resource.kind}.${resource.group}`;
  return new TriremeError("Invalid", `${kind} "${name}" is invalid: ${list}`, {
    details: {
      name,
      group: resource.group,
      kind: resource.kind,
      causes: errors.map((e) => ({ reason: e.reason, message: e.message, field: e.field })),
    },
  });
}

/** Returns a 404 NotFound error for the named object. */
export function notFound(resource: Resource, name: string): TriremeError {
  return new TriremeError("NotFound", `${groupResource(resource)} "${name}" not found`, {
    details: { name, group: resource.group, kind: resource.resource },
  });
}

/** Returns a 409 AlreadyExists error for the named object. */
export function alreadyExists(resource: Resource, name: string): TriremeError {
  return new TriremeError("AlreadyExists", `${groupResource(resource)} "${name}" already exists`, {
    details: { name, group: resource.group, kind: resource.resource },
  });
}

/** Returns a 409 Conflict error for a failed precondition. */
export function conflict(resource: Resource, name: string, why?: string): TriremeError {
  const reason = why ?? "the object has been modified; please apply your changes to the latest version and try again";
  return new TriremeError(
    "Conflict",
    `Operation cannot be fulfilled on ${groupResource(resource)} "${name}": ${reason}`,
    { details: { name, group: resource.group, kind: resource.resource } },
  );
}
