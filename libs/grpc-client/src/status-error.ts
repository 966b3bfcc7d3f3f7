import { type Metadata, status } from "@grpc/grpc-js";
import { type ErrorCause, type ErrorCode, type ErrorDetails, TriremeError } from "@trireme/base";
import { BadRequest, ErrorInfo, ResourceInfo, RetryInfo } from "@trireme/proto/google/rpc/error_details";
import { Status } from "@trireme/proto/google/rpc/status";

/** An invalid field. */
export interface FieldViolation {
  /** Field path such as `spec.replicas`. */
  readonly field: string;
  readonly message: string;
}

/** The object that an error concerns. */
export interface ErrorResource {
  /** Resource and group, e.g. `deployments.apps`. */
  readonly type: string;
  readonly name: string;
}

/** The gRPC error fields that {@link errorFromCall} reads. */
export interface CallFailure {
  readonly code: number;
  readonly details: string;
  readonly metadata?: Metadata;
}

/** Maps gRPC codes to reasons for errors without details, which come from the connection or a proxy. */
const CODE_WITHOUT_REASON: Readonly<Record<number, ErrorCode>> = {
  [status.CANCELLED]: "Cancelled",
  [status.INVALID_ARGUMENT]: "BadRequest",
  [status.DEADLINE_EXCEEDED]: "Timeout",
  [status.NOT_FOUND]: "NotFound",
  [status.PERMISSION_DENIED]: "Forbidden",
  [status.RESOURCE_EXHAUSTED]: "RequestEntityTooLarge",
  [status.UNIMPLEMENTED]: "MethodNotAllowed",
  [status.INTERNAL]: "InternalError",
  [status.UNAVAILABLE]: "ServiceUnavailable",
  [status.UNAUTHENTICATED]: "Unauthorized",
};

/**
 * A failed call. `code` is the Kubernetes reason, such as `NotFound`, `Conflict`, `Invalid`, `Forbidden` or `Expired`.
 * `Unknown`: the write was sent, but no response arrived; it may have taken effect.
 */
export class StatusError extends TriremeError {
  /** The gRPC status code. */
  readonly grpcCode: number;
  /** Whether an apiserver returned the error, as opposed to a connection error. */
  readonly fromServer: boolean;
  /** Invalid fields, for `Invalid` and `BadRequest`. */
  readonly fields: readonly FieldViolation[];
  readonly resource: ErrorResource | undefined;
  /** Delay after which the call may succeed, in milliseconds. */
  readonly retryAfterMs: number | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    more: {
      readonly grpcCode: number;
      readonly fromServer?: boolean;
      readonly fields?: readonly FieldViolation[];
      readonly resource?: ErrorResource | undefined;
      readonly retryAfterMs?: number | undefined;
      readonly cause?: unknown;
      readonly details?: ErrorDetails;
    },
  ) {
    super(code, message, {
      ...(more.cause === undefined ? {} : { cause: more.cause }),
      ...(more.details === undefined ? {} : { details: more.details }),
    });
    this.grpcCode = more.grpcCode;
    this.fromServer = more.fromServer ?? false;
    this.fields = more.fields ?? [];
    this.resource = more.resource;
    this.retryAfterMs = more.retryAfterMs;
  }

  /** Same as `code`. */
  get reason(): ErrorCode {
    return this.code;
  }
}

/** Converts a gRPC error, including the details in its trailers. */
export function errorFromCall(failure: CallFailure, what: string): StatusError {
  const { code: grpcCode, details: text } = failure;
  const [bytes] = failure.metadata?.get("grpc-status-details-bin") ?? [];
  const details = Buffer.isBuffer(bytes) ? Status.decode(bytes).details : [];
  const find = (name: string): Buffer | undefined =>
    details.find((one) => one.typeUrl.endsWith(`/google.rpc.${name}`))?.value;
  const info = find("ErrorInfo");
  if (info === undefined) {
    const code = CODE_WITHOUT_REASON[grpcCode] ?? "Unknown";
    return new StatusError(code, `${what}: ${text}`, { grpcCode, cause: failure });
  }
  const violations = find("BadRequest");
  const fields = violations === undefined ? [] : BadRequest.decode(violations).fieldViolations;
  const about = find("ResourceInfo");
  const resource = about === undefined ? undefined : ResourceInfo.decode(about);
  const retry = find("RetryInfo");
  const delay = retry === undefined ? undefined : RetryInfo.decode(retry).retryDelay;
  const retryAfterMs = delay === undefined ? undefined : Number(delay.seconds) * 1000 + delay.nanos / 1e6;
  const causes = fields.map(({ field, description, reason }): ErrorCause => ({ field, message: description, reason }));
  return new StatusError(ErrorInfo.decode(info).reason as ErrorCode, text, {
    grpcCode,
    fromServer: true,
    fields: fields.map(({ field, description }) => ({ field, message: description })),
    resource: resource === undefined ? undefined : { type: resource.resourceType, name: resource.resourceName },
    retryAfterMs,
    cause: failure,
    details: {
      ...(causes.length === 0 ? {} : { causes }),
      ...(resource === undefined ? {} : { name: resource.resourceName }),
    },
  });
}

/** The fields of a Kubernetes Status or an ErrorStatus message that describe the error. */
export interface StatusLike {
  readonly reason?: string;
  readonly message?: string;
  readonly code?: number;
}

/** Converts an in-band error: a watch ERROR event, or a per-object failure from applying a manifest. */
export function errorFromStatus({ reason, message, code }: StatusLike): StatusError {
  const errorCode = (reason === undefined || reason === "" ? "InternalError" : reason) as ErrorCode;
  return new StatusError(errorCode, message ?? `the server returned ${code}`, {
    grpcCode: status.UNKNOWN,
    fromServer: true,
  });
}

/**
 * Whether the connection or the server failed, so that another server may succeed. grpc-js reports a broken connection
 * with several codes, none of which an apiserver sends without details.
 */
export function isUnavailable(error: StatusError): boolean {
  if (error.fromServer) return error.code === "ServiceUnavailable" || error.code === "NotLeader";
  return UNAVAILABLE.has(error.grpcCode);
}

const UNAVAILABLE: ReadonlySet<number> = new Set([
  status.UNAVAILABLE,
  status.INTERNAL,
  status.CANCELLED,
  status.UNKNOWN,
]);
