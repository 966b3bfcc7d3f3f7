import {
  type ErrorCause,
  type ErrorCode,
  type ErrorDetails,
  TriremeError,
  isRecord,
  tryParseJson,
} from "@trireme/base";

/** Status reasons that map directly to an {@link ErrorCode}. */
const REASONS: ReadonlySet<string> = new Set<ErrorCode>([
  "BadRequest",
  "Unauthorized",
  "Forbidden",
  "NotFound",
  "AlreadyExists",
  "Conflict",
  "Fenced",
  "Gone",
  "Expired",
  "Invalid",
  "MethodNotAllowed",
  "NotAcceptable",
  "UnsupportedMediaType",
  "RequestEntityTooLarge",
  "TooManyRequests",
  "InternalError",
  "BadGateway",
  "ServiceUnavailable",
  "Timeout",
  "NotLeader",
  "Unknown",
]);

/** Fallback error codes for responses without a Status body, e.g. from a proxy. */
const BY_HTTP_STATUS: Readonly<Record<number, ErrorCode>> = {
  400: "BadRequest",
  401: "Unauthorized",
  403: "Forbidden",
  404: "NotFound",
  405: "MethodNotAllowed",
  406: "NotAcceptable",
  409: "Conflict",
  410: "Gone",
  413: "RequestEntityTooLarge",
  415: "UnsupportedMediaType",
  422: "Invalid",
  429: "TooManyRequests",
  502: "BadGateway",
  503: "ServiceUnavailable",
  504: "Timeout",
};

/** Maximum length of a response body quoted in an error message. */
const MAX_QUOTE = 200;

type Json = Readonly<Record<string, unknown>>;

function asRecord(value: unknown): Json | undefined {
  return isRecord(value) ? value : undefined;
}

function text(value: unknown): string | undefined {
  return typeof value === "string" && value !== "" ? value : undefined;
}

function toCauses(value: unknown): readonly ErrorCause[] | undefined {
  if (!Array.isArray(value)) return undefined;
  return value.map((item: unknown) => {
    const cause = asRecord(item) ?? {};
    const field = text(cause["field"]);
    return {
      reason: text(cause["reason"]) ?? "",
      message: text(cause["message"]) ?? "",
      ...(field === undefined ? {} : { field }),
    };
  });
}

/** Converts a `Status` object, from a response or a watch ERROR event, to an error. */
export function errorFromStatus(value: unknown, httpStatus: number): TriremeError {
  const status = asRecord(value) ?? {};
  const code = typeof status["code"] === "number" ? status["code"] : httpStatus;
  const reason = text(status["reason"]);
  const known = reason !== undefined && REASONS.has(reason) ? (reason as ErrorCode) : BY_HTTP_STATUS[code];
  const from = asRecord(status["details"]) ?? {};
  const causes = toCauses(from["causes"]);
  const details: ErrorDetails = {
    ...(text(from["group"]) === undefined ? {} : { group: String(from["group"]) }),
    ...(text(from["kind"]) === undefined ? {} : { kind: String(from["kind"]) }),
    ...(text(from["name"]) === undefined ? {} : { name: String(from["name"]) }),
    ...(text(from["uid"]) === undefined ? {} : { uid: String(from["uid"]) }),
    ...(text(from["fix"]) === undefined ? {} : { fix: String(from["fix"]) }),
    ...(causes === undefined ? {} : { causes }),
    ...(typeof from["retryAfterSeconds"] === "number" ? { retryAfterSeconds: from["retryAfterSeconds"] } : {}),
  };
  const message =
    text(status["message"]) ?? `the server returned status ${code}${reason === undefined ? "" : ` ${reason}`}`;
  const isInternal = known === undefined || known === "InternalError";
  // The cause distinguishes a failure of the server from one of the caller.
  return new TriremeError(known ?? "InternalError", message, {
    details,
    ...(isInternal && { cause: { httpStatus: code } }),
  });
}

/** Converts a 4xx or 5xx response to an error. If the body is not a Status, the message quotes it. */
export function errorFromResponse(httpStatus: number, body: Buffer): TriremeError {
  const parsed = tryParseJson(body.toString("utf8"));
  if (parsed !== undefined) return errorFromStatus(parsed, httpStatus);
  const quote = body.toString("utf8", 0, MAX_QUOTE).trim();
  return errorFromStatus({ message: `the server returned status ${httpStatus}: ${quote}` }, httpStatus);
}
