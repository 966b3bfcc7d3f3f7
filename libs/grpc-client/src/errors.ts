import type { Problem } from "./types.ts";

/** The Kubernetes reason of a failure. Later servers may add others. */
export type ErrorCode =
  | "BadRequest"
  | "Unauthorized"
  | "Forbidden"
  | "NotFound"
  | "AlreadyExists"
  | "Conflict"
  | "Invalid"
  | "Expired"
  | "MethodNotAllowed"
  | "RequestEntityTooLarge"
  | "TooManyRequests"
  | "InternalError"
  | "ServiceUnavailable"
  | "Timeout"
  | "Cancelled"
  | "Unknown"
  | (string & {});

export interface FieldViolation {
  /** A path such as `spec.replicas`. */
  readonly field: string;
  readonly message: string;
}

/** Names an object of a manifest. */
export interface ObjectName {
  /** Resource and group, e.g. `deployments.apps`. */
  readonly resource: string;
  readonly namespace: string | undefined;
  readonly name: string;
}

/** The error of one object of a manifest. */
export interface ObjectError extends ObjectName {
  readonly code: ErrorCode;
  readonly message: string;
}

type Details = Pick<StatusError, "grpcCode"> & Partial<Omit<StatusError, "code" | keyof Error>> & ErrorOptions;

/** A failed call. The code `Unknown` means that a write was sent, and may or may not have taken effect. */
export class StatusError extends Error {
  readonly code: ErrorCode;
  readonly grpcCode: number;
  /** Whether a server returned the error, as opposed to a connection error. */
  readonly fromServer: boolean;
  /** The invalid fields, for `Invalid` and `BadRequest`. */
  readonly fields: readonly FieldViolation[];
  /** The object that the error concerns. `type` is its resource and group, e.g. `deployments.apps`. */
  readonly resource: { readonly type: string; readonly name: string } | undefined;
  /** The objects of a manifest that were rejected. The server cuts a long list. */
  readonly objects: readonly ObjectError[];
  /** The objects of a manifest that were written before the failure: the first ones of `writtenCount`. */
  readonly written: readonly ObjectName[];
  readonly writtenCount: number;
  /** The delay after which the call may succeed. */
  readonly retryAfterMs: number | undefined;
  /** Set if `deploy` has stopped following a request. Pass it to `deploy` to get the outcome. */
  readonly requestId: string | undefined;

  constructor(code: ErrorCode, message: string, details: Details) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.grpcCode = details.grpcCode;
    this.fromServer = details.fromServer ?? false;
    this.fields = details.fields ?? [];
    this.resource = details.resource;
    this.objects = details.objects ?? [];
    this.written = details.written ?? [];
    this.writtenCount = details.writtenCount ?? 0;
    this.retryAfterMs = details.retryAfterMs;
    this.requestId = details.requestId;
  }

  static {
    brand(this, "StatusError");
  }
}

/** A rollout that has ended without success. */
export class RolloutError extends Error {
  /**
   * - `failed`: the new objects are still in place.
   * - `rolledBack`: the project has returned to its last good revision.
   * - `superseded`: a later request has replaced this one before it ended.
   */
  readonly outcome: "failed" | "rolledBack" | "superseded";
  readonly problems: readonly Problem[];
  /** Undefined for `wait`. */
  readonly requestId: string | undefined;

  constructor(message: string, { outcome, problems, requestId }: Omit<RolloutError, keyof Error>) {
    super(message);
    this.outcome = outcome;
    this.problems = problems;
    this.requestId = requestId;
  }

  static {
    brand(this, "RolloutError");
  }
}

/** Makes `instanceof` accept the errors of another copy of the class, such as that in @trireme/testcontainers. */
function brand(type: { readonly prototype: Error }, name: string): void {
  const mark = Symbol.for(`@trireme/grpc-client/${name}`);
  Object.defineProperties(type.prototype, { name: { value: name, writable: true }, [mark]: { value: true } });
  Object.defineProperty(type, Symbol.hasInstance, { value: (value: unknown) => mark in Object(value) });
}
