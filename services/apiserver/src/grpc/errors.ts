import { Metadata, type ServerErrorResponse, type StatusObject, status } from "@grpc/grpc-js";
import { type ErrorCode, type TriremeError, errorFrom, reasonOf } from "@trireme/base";
import { statusOf } from "@trireme/api";
import type { Any } from "@trireme/proto/google/protobuf/any";
import { BadRequest, ErrorInfo, ResourceInfo, RetryInfo } from "@trireme/proto/google/rpc/error_details";
import { Status } from "@trireme/proto/google/rpc/status";
import { ManifestError } from "../apply/plan.ts";
import { encodeFailure } from "./apply-failure.ts";

/** The `domain` reported in google.rpc.ErrorInfo. */
const DOMAIN = "trireme.dev";

/**
 * Size limits for errors, which are sent base64-encoded in trailers. Clients accept only 8 KiB of trailers. REST errors
 * are not truncated.
 */
const MAX_MESSAGE = 1024;
const MAX_VIOLATIONS = 8;
const MAX_DESCRIPTION = 256;
const MAX_STATUS_BYTES = 2048;

/** A failed apply has a short message, and its detail fills the trailers up to this size of their values. */
const MAX_APPLY_MESSAGE = 320;
const MAX_TRAILER_BYTES = 7400;

/** Default retry delay for transient errors without `retryAfterSeconds`. */
const RETRY_SECONDS = 1;

const GRPC_CODE: Readonly<Record<ErrorCode, number>> = {
  BadRequest: status.INVALID_ARGUMENT,
  Unauthorized: status.UNAUTHENTICATED,
  Forbidden: status.PERMISSION_DENIED,
  NotFound: status.NOT_FOUND,
  AlreadyExists: status.ALREADY_EXISTS,
  Conflict: status.ABORTED,
  Fenced: status.FAILED_PRECONDITION,
  Gone: status.OUT_OF_RANGE,
  Expired: status.OUT_OF_RANGE,
  Invalid: status.INVALID_ARGUMENT,
  MethodNotAllowed: status.UNIMPLEMENTED,
  NotAcceptable: status.INVALID_ARGUMENT,
  UnsupportedMediaType: status.INVALID_ARGUMENT,
  RequestEntityTooLarge: status.RESOURCE_EXHAUSTED,
  TooManyRequests: status.RESOURCE_EXHAUSTED,
  InternalError: status.INTERNAL,
  ServiceUnavailable: status.UNAVAILABLE,
  Timeout: status.DEADLINE_EXCEEDED,
  NotLeader: status.UNAVAILABLE,
  Cancelled: status.CANCELLED,
  BadGateway: status.INTERNAL,
  Unknown: status.UNKNOWN,
};

/** Kubernetes has no reason for a failed rollout. */
const grpcReasonOf = (error: TriremeError): ErrorCode | "RolloutFailed" =>
  reasonOf(error) === "RolloutFailed" ? "RolloutFailed" : error.code;

/**
 * Converts an error to a gRPC status: google.rpc details in `grpc-status-details-bin`, the reason in `trireme-reason`,
 * and the Kubernetes Status in `trireme-status-bin` unless it is too large for a trailer.
 */
export function toGrpcError(thrown: unknown): ServerErrorResponse & Partial<StatusObject> {
  const error = errorFrom(thrown);
  const reason = grpcReasonOf(error);
  const code = reason === "RolloutFailed" ? status.FAILED_PRECONDITION : GRPC_CODE[reason];
  const message = shorten(error.message, error instanceof ManifestError ? MAX_APPLY_MESSAGE : MAX_MESSAGE);
  const metadata = new Metadata();
  metadata.set("trireme-reason", reason);
  const details = detailsOf(error).map(([name, value]): Any => ({
    typeUrl: `type.googleapis.com/google.rpc.${name}`,
    value,
  }));
  const whole = Buffer.from(JSON.stringify(statusOf(error)));
  const statusBytes = whole.length <= MAX_STATUS_BYTES ? whole.length : 0;
  if (statusBytes > 0) metadata.set("trireme-status-bin", whole);
  const encoded = (): Buffer => bytes(Status.encode({ code, message, details }));
  if (error instanceof ManifestError) {
    // The message is percent-encoded, and binary trailers are base64.
    const room = ((MAX_TRAILER_BYTES - encodeURI(message).length) * 3) / 4 - statusBytes - encoded().length;
    details.push({ typeUrl: "type.googleapis.com/trireme.api.v1.ApplyFailure", value: encodeFailure(error, room) });
  }
  metadata.set("grpc-status-details-bin", encoded());
  return { name: error.code, message, code, details: message, metadata };
}

/** Returns the google.rpc details of an error with their type names. */
export function detailsOf(error: TriremeError): [name: string, value: Buffer][] {
  const { group = "", kind, name = "", causes = [], retryAfterSeconds } = error.details;
  const out: [string, Buffer][] = [
    ["ErrorInfo", bytes(ErrorInfo.encode({ reason: grpcReasonOf(error), domain: DOMAIN, metadata: {} }))],
  ];
  const fieldViolations = causes
    .filter((cause) => cause.field !== undefined)
    .slice(0, MAX_VIOLATIONS)
    .map(({ field, message, reason }) => ({
      field: shorten(field!, MAX_DESCRIPTION),
      description: shorten(message, MAX_DESCRIPTION),
      reason,
    }));
  if (fieldViolations.length > 0) out.push(["BadRequest", bytes(BadRequest.encode({ fieldViolations }))]);
  if (kind !== undefined) {
    const resourceType = group === "" ? kind : `${kind}.${group}`;
    const info = { resourceType, resourceName: shorten(name, MAX_DESCRIPTION), owner: "", description: "" };
    out.push(["ResourceInfo", bytes(ResourceInfo.encode(info))]);
  }
  const seconds = retryAfterSeconds ?? (isPassing(error) ? RETRY_SECONDS : undefined);
  if (seconds !== undefined) {
    const whole = Math.trunc(seconds);
    const nanos = Math.round((seconds - whole) * 1e9);
    out.push(["RetryInfo", bytes(RetryInfo.encode({ retryDelay: { seconds: BigInt(whole), nanos } }))]);
  }
  return out;
}

/** Whether a retry may succeed. An exceeded deadline is not transient for the caller. */
function isPassing(error: TriremeError): boolean {
  return error.retryable && error.code !== "Timeout";
}

function bytes(writer: { finish(): Uint8Array }): Buffer {
  return Buffer.from(writer.finish());
}

/** Truncates a string without splitting surrogate pairs, which gRPC cannot encode. */
function shorten(text: string, most: number): string {
  return (text.length <= most ? text : `${text.slice(0, most - 1)}…`).toWellFormed();
}
