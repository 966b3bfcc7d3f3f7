import { isRecord } from "./json/own-value.ts";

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

/** The causes on which a caller branches, where the code of an error is not specific enough. */
const ERROR_REASONS = [
  // Requests to a server.
  "CredentialRevoked",
  "InvalidJoinToken",
  "NoEndpoints",
  "NoServiceAccount",
  "RolloutFailed",
  "ServerUnreachable",
  "StoreFull",
  "ViolatesPodSecurity",
  // Requests to the issuer of certificates.
  "IssuerFailed",
  // Child processes.
  "ProgramFailed",
  // Backups.
  "AgentRestarted",
  "BackupsDisabled",
  "HookFailed",
  "NoPeer",
  "NoVolumes",
  "PauseTooLong",
  "RepositoryUnusable",
  "ResticFailed",
  "SecondCopyFailed",
  "VolumeBusy",
  "WrongPassword",
  // Restores, imports and moves of volumes.
  "NoCommonSnapshot",
  "HolderUnavailable",
  "NoKeptData",
  "NoMoveNeeded",
  "NoSnapshot",
  "NodeUnavailable",
  "UnknownClass",
  "UnknownNode",
  "VolumeNotEmpty",
] as const;

export type ErrorReason = (typeof ERROR_REASONS)[number];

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
  /** The instruction that ends the message. Not a cause: for Invalid, kubectl prints causes instead of the message. */
  readonly fix?: string;
  /** Continue token that resumes an expired list at the latest revision. Sent in the Status's `metadata`. */
  readonly continue?: string;
}

const RETRYABLE: ReadonlySet<ErrorCode> = new Set(["TooManyRequests", "ServiceUnavailable", "Timeout", "NotLeader"]);

interface ErrorOptions {
  readonly cause?: unknown;
  readonly details?: ErrorDetails;
  /** Becomes the only one of `details.causes`, and so reaches the clients of a server. See {@link reasonOf}. */
  readonly reason?: ErrorReason | undefined;
  /** Becomes `details.fix`, and follows the message after "; " for logs and Kubernetes' clients. */
  readonly fix?: string | undefined;
}

/** An expected failure. Its code maps to one HTTP status and one gRPC status. */
export class TriremeError extends Error {
  override readonly name = "TriremeError";
  readonly code: ErrorCode;
  readonly details: ErrorDetails;

  constructor(code: ErrorCode, message: string, { cause, details = {}, reason, fix }: ErrorOptions = {}) {
    super(fix ? `${message}; ${fix}` : message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.details = { ...details, ...(reason && { causes: [{ reason, message }] }), ...(fix && { fix }) };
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
    { outcome, ...options }: ErrorOptions & { outcome?: string } = {},
  ) {
    super(code, [...causes, outcome ?? []].flat().join("\n"), options);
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

/** The code of a {@link TriremeError}, or of a failed system call, such as `ENOENT`. */
type Code = ErrorCode | `E${Uppercase<string>}`;
type Codes = Code | readonly Code[];

/** Whether `thrown` is an error with one of `codes`, including one from another copy of the class. */
export function hasCode(thrown: unknown, codes: Codes): boolean {
  return isRecord(thrown) && [codes].flat().some((code) => code === thrown["code"]);
}

/** Returns undefined if `text` is missing, or is a reason of a later release. */
export function parseReason(text: unknown): ErrorReason | undefined {
  return ERROR_REASONS.find((reason) => reason === text);
}

/** Returns the reason of an error. Not every error has one. */
export function reasonOf(thrown: unknown): ErrorReason | undefined {
  return parseReason(errorFrom(thrown).details.causes?.[0]?.reason);
}

/** Awaits `request`, and returns undefined if it rejects with one of `codes`. */
export async function ignoring<T>(codes: Codes, request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (thrown) {
    if (hasCode(thrown, codes)) return undefined;
    throw thrown;
  }
}

/** Calls `action`, and returns undefined if it throws one of `codes`. */
export function ignoringSync<T>(codes: Codes, action: () => T): T | undefined {
  try {
    return action();
  } catch (thrown) {
    if (hasCode(thrown, codes)) return undefined;
    throw thrown;
  }
}
