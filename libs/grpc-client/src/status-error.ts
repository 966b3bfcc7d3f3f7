import { type Metadata, status } from "@grpc/grpc-js";
import { BadRequest, ErrorInfo, ResourceInfo, RetryInfo } from "@trireme/proto/google/rpc/error_details";
import { Status } from "@trireme/proto/google/rpc/status";
import { ApplyFailure, type ObjectRef } from "@trireme/proto/trireme/api/v1/manifest";
import { type ErrorCode, type ObjectName, StatusError } from "./errors.ts";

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

/** Converts a gRPC error, including the details in its trailers. */
export function errorFromCall(failure: CallFailure, what: string): StatusError {
  const { code: grpcCode, details: text } = failure;
  const [bytes] = failure.metadata?.get("grpc-status-details-bin") ?? [];
  const details = Buffer.isBuffer(bytes) ? Status.decode(bytes).details : [];
  const find = <T>(name: string, type: { decode(value: Uint8Array): T }): T | undefined => {
    const found = details.find(({ typeUrl }) => typeUrl.endsWith(`/${name}`));
    return found && type.decode(found.value);
  };
  const info = find("google.rpc.ErrorInfo", ErrorInfo);
  if (info === undefined) {
    const code = CODE_WITHOUT_REASON[grpcCode] ?? "Unknown";
    return new StatusError(code, `${what}: ${text}`, { grpcCode, cause: failure });
  }
  const violations = find("google.rpc.BadRequest", BadRequest)?.fieldViolations ?? [];
  const about = find("google.rpc.ResourceInfo", ResourceInfo);
  const delay = find("google.rpc.RetryInfo", RetryInfo)?.retryDelay;
  const { errors = [], written = [], writtenCount = 0 } = find("trireme.api.v1.ApplyFailure", ApplyFailure) ?? {};
  return new StatusError(info.reason, text, {
    grpcCode,
    fromServer: true,
    fields: violations.map(({ field, description }) => ({ field, message: description })),
    resource: about && { type: about.resourceType, name: about.resourceName },
    objects: errors.map(({ object, error }) => ({
      ...objectNameOf(object),
      code: error?.reason ?? "Unknown",
      message: error?.message ?? "",
    })),
    written: written.map(objectNameOf),
    writtenCount,
    retryAfterMs: delay && Number(delay.seconds) * 1000 + delay.nanos / 1e6,
  });
}

export function objectNameOf(ref: ObjectRef | undefined): ObjectName {
  const { group = "", resource = "" } = ref?.resource ?? {};
  const { namespace, name = "" } = ref ?? {};
  return { resource: group === "" ? resource : `${resource}.${group}`, namespace: namespace || undefined, name };
}

/** Whether the caller has aborted the call, or closed the client. */
export function isCancelled(thrown: unknown): boolean {
  return thrown instanceof StatusError && thrown.code === "Cancelled" && !thrown.fromServer;
}

/** Whether a stream may be resumed after this error. */
export function isTransient(error: StatusError): boolean {
  return isUnavailable(error) || ["Timeout", "TooManyRequests", "Unknown"].includes(error.code);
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
