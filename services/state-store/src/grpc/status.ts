import { status } from "@grpc/grpc-js";
import { type ErrorCode, type TriremeError, errorFrom } from "@trireme/base";
import { ERROR_TEXT } from "@trireme/mvcc";
import { SERVER_ERRORS } from "../errors.ts";

/** Maps etcd error messages to the gRPC status codes that etcd returns for them. */
const BY_TEXT = new Map<string, status>([
  [ERROR_TEXT.compacted, status.OUT_OF_RANGE],
  [ERROR_TEXT.futureRevision, status.OUT_OF_RANGE],
  [ERROR_TEXT.emptyKey, status.INVALID_ARGUMENT],
  [ERROR_TEXT.keyNotFound, status.INVALID_ARGUMENT],
  [ERROR_TEXT.duplicateKey, status.INVALID_ARGUMENT],
  [ERROR_TEXT.tooManyOps, status.INVALID_ARGUMENT],
  [ERROR_TEXT.leaseNotFound, status.NOT_FOUND],
  [ERROR_TEXT.valueProvided, status.INVALID_ARGUMENT],
  [ERROR_TEXT.leaseProvided, status.INVALID_ARGUMENT],
  [ERROR_TEXT.noSpace, status.RESOURCE_EXHAUSTED],
  [ERROR_TEXT.tooLarge, status.INVALID_ARGUMENT],
  [ERROR_TEXT.leaseExists, status.FAILED_PRECONDITION],
  [ERROR_TEXT.leaseTtlTooLarge, status.OUT_OF_RANGE],
  [ERROR_TEXT.corrupt, status.DATA_LOSS],
  [ERROR_TEXT.memberExists, status.FAILED_PRECONDITION],
  [SERVER_ERRORS.notLeader[1], status.FAILED_PRECONDITION],
  [SERVER_ERRORS.badTransferee[1], status.FAILED_PRECONDITION],
  [SERVER_ERRORS.memberNotFound[1], status.NOT_FOUND],
  [SERVER_ERRORS.memberNotLearner[1], status.FAILED_PRECONDITION],
  [SERVER_ERRORS.learnerNotReady[1], status.FAILED_PRECONDITION],
  [SERVER_ERRORS.tooManyLearners[1], status.FAILED_PRECONDITION],
  [SERVER_ERRORS.peerUrlExists[1], status.FAILED_PRECONDITION],
  [SERVER_ERRORS.badMemberUrls[1], status.INVALID_ARGUMENT],
  [SERVER_ERRORS.notEnoughStarted[1], status.FAILED_PRECONDITION],
  [SERVER_ERRORS.noLeader[1], status.UNAVAILABLE],
  [SERVER_ERRORS.timeout[1], status.UNAVAILABLE],
  [SERVER_ERRORS.leaderLost[1], status.UNAVAILABLE],
  [SERVER_ERRORS.leaderChanged[1], status.UNAVAILABLE],
  [SERVER_ERRORS.tooManyRequests[1], status.RESOURCE_EXHAUSTED],
  [SERVER_ERRORS.stopped[1], status.UNAVAILABLE],
  [SERVER_ERRORS.permissionDenied[1], status.PERMISSION_DENIED],
]);

const BY_CODE: Partial<Record<ErrorCode, status>> = {
  BadRequest: status.INVALID_ARGUMENT,
  Invalid: status.INVALID_ARGUMENT,
  Forbidden: status.PERMISSION_DENIED,
  NotFound: status.NOT_FOUND,
  ServiceUnavailable: status.UNAVAILABLE,
  Timeout: status.UNAVAILABLE,
  Unknown: status.UNAVAILABLE,
  TooManyRequests: status.RESOURCE_EXHAUSTED,
};

export function grpcCodeOf(error: TriremeError): status {
  return BY_TEXT.get(error.message) ?? BY_CODE[error.code] ?? status.INTERNAL;
}

/** Converts an error for grpc-js. */
export function toServiceError(thrown: unknown): { code: status; details: string } {
  const error = errorFrom(thrown);
  return { code: grpcCodeOf(error), details: error.message };
}
