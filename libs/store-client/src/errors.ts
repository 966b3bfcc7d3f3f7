import { status } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import type { SessionError } from "@trireme/proto/trireme/store/v1/session";
import type { StoreAlarm } from "./types.ts";

/** etcd's error for compacted revisions. */
export const COMPACTED = "etcdserver: mvcc: required revision has been compacted";
/** etcd's error for an exceeded quota, and the kernel's for a full disk. */
const NO_SPACE = /space exceeded|no space left/;

/** Converts a per-request session error to a TriremeError. */
export function fromSessionError(error: SessionError): TriremeError {
  if (error.unknownOutcome) return new TriremeError("Unknown", error.message);
  if (error.message === COMPACTED) return new TriremeError("Expired", error.message);
  if (error.message === "etcdserver: request is too large") {
    return new TriremeError("RequestEntityTooLarge", error.message);
  }
  switch (error.code as status) {
    case status.UNAVAILABLE:
      return new TriremeError(error.message.includes("timed out") ? "Timeout" : "ServiceUnavailable", error.message);
    case status.PERMISSION_DENIED:
      return new TriremeError("Forbidden", error.message);
    case status.RESOURCE_EXHAUSTED:
      return new TriremeError("TooManyRequests", error.message, {
        reason: NO_SPACE.test(error.message) ? "StoreFull" : undefined,
      });
    case status.INVALID_ARGUMENT:
    case status.OUT_OF_RANGE:
    case status.UNIMPLEMENTED:
      return new TriremeError("BadRequest", error.message);
    case status.NOT_FOUND:
      return new TriremeError("NotFound", error.message);
    default:
      return new TriremeError("InternalError", error.message);
  }
}

/** Parses an entry of the `errors` in etcd's status. Returns nothing unless it is an alarm. */
export function parseAlarm(error: string): StoreAlarm[] {
  const [, memberId, type] = /^memberID:(\d+) alarm:(NOSPACE|CORRUPT)/.exec(error) ?? [];
  return memberId === undefined ? [] : [{ memberId, type: type as StoreAlarm["type"] }];
}

/** Converts a gRPC error from a stream or unary call to a TriremeError. */
export function fromServiceError(error: { code?: number; details?: string; message: string }): TriremeError {
  return fromSessionError({ code: error.code ?? 2, message: error.details ?? error.message, unknownOutcome: false });
}
