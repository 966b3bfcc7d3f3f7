/**
 * Why a request failed: a Kubernetes status reason (apimachinery `meta/v1` `StatusReason`) or one of Trireme's own.
 * Branch on `code`, not on `instanceof`: a bundle may hold two copies of the class.
 */
export type ErrorCode =
  | "BadRequest"
  | "Unauthorized"
  | "Forbidden"
  | "NotFound"
  | "AlreadyExists"
  | "Conflict"
  | "Fenced"
  | "Gone"
  | "Expired"
  | "Invalid"
  | "MethodNotAllowed"
  | "NotAcceptable"
  | "UnsupportedMediaType"
  | "RequestEntityTooLarge"
  | "TooManyRequests"
  | "InternalError"
  /** An upstream server, such as a node's agent, sent an invalid response or none. */
  | "BadGateway"
  | "ServiceUnavailable"
  | "Timeout"
  | "NotLeader"
  | "Cancelled"
  /** The request was sent but no response arrived: it may or may not have taken effect. Retry only if idempotent. */
  | "Unknown";

/** One cause of an error, such as an invalid field. `field` is a Kubernetes field path such as `spec.replicas`. */
export interface ErrorCause {
  readonly reason: string;
  readonly message: string;
  readonly field?: string;
}

/** Structured details, sent along with the error over HTTP and gRPC. */
export interface ErrorDetails {
  readonly group?: string;
  readonly kind?: string;
  readonly name?: string;
  readonly uid?: string;
  readonly causes?: readonly ErrorCause[];
  readonly retryAfterSeconds?: number;
  /** Continue token that resumes an expired list at the latest revision. Sent in the Status's `metadata`. */
  readonly continue?: string;
}

const RETRYABLE: ReadonlySet<ErrorCode> = new Set(["TooManyRequests", "ServiceUnavailable", "Timeout", "NotLeader"]);

/** An expected failure. Its code maps to one HTTP status and one gRPC status. */
export class TriremeError extends Error {
  override readonly name = "TriremeError";
  readonly code: ErrorCode;
  readonly details: ErrorDetails;

  constructor(code: ErrorCode, message: string, options: { cause?: unknown; details?: ErrorDetails } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.details = options.details ?? {};
  }

  /** Whether the same request may succeed later. `Unknown` is not retryable: the request may have taken effect. */
  get retryable(): boolean {
    return RETRYABLE.has(this.code);
  }
}

/** An error for people: its problems each have a cause and a fix. `outcome` describes the resulting state. */
export class ProblemError<Problem> extends TriremeError {
  readonly problems: readonly Problem[];
  readonly outcome: string | undefined;

  constructor(
    code: ErrorCode,
    problems: readonly Problem[],
    causes: readonly string[],
    { outcome, cause }: { outcome?: string; cause?: unknown } = {},
  ) {
    super(code, [...causes, outcome ?? []].flat().join("\n"), { cause });
    this.problems = problems;
    this.outcome = outcome;
  }
}

/**
 * Converts any thrown value to a {@link TriremeError}. Returns a TriremeError unchanged, including one from another
 * copy of the class.
 */
export function errorFrom(thrown: unknown, fallback: ErrorCode = "InternalError"): TriremeError {
  if (thrown instanceof TriremeError) return thrown;
  if (thrown instanceof Error) {
    const other = thrown as Error & { code?: unknown; details?: unknown };
    if (thrown.name === "TriremeError" && typeof other.code === "string") {
      return new TriremeError(other.code as ErrorCode, thrown.message, {
        cause: thrown,
        details: (other.details ?? {}) as ErrorDetails,
      });
    }
    return new TriremeError(fallback, thrown.message, { cause: thrown });
  }
  return new TriremeError(fallback, String(thrown));
}

/** Whether `thrown` is an error with this code, including one from another copy of the class. */
export function hasCode(thrown: unknown, code: ErrorCode): boolean {
  return typeof thrown === "object" && thrown !== null && (thrown as { code?: unknown }).code === code;
}

/** Awaits `request`, and returns undefined if it rejects with one of `codes`. */
export async function ignoring<T>(
  codes: ErrorCode | readonly ErrorCode[],
  request: Promise<T>,
): Promise<T | undefined> {
  try {
    return await request;
  } catch (thrown) {
    if ([codes].flat().some((code) => hasCode(thrown, code))) return undefined;
    throw thrown;
  }
}
