/** The gRPC status of a failed call. */
export interface CallError {
  readonly code: number;
  readonly details: string;
}

/** INVALID_ARGUMENT, NOT_FOUND, FAILED_PRECONDITION and OUT_OF_RANGE: the store evaluated the request and rejected it. */
const REJECTED: ReadonlySet<number> = new Set([3, 5, 9, 11]);

/** Matches errors which guarantee that the request was never sent or never proposed to Raft. */
const NOT_PROPOSED =
  /^(etcdserver: (no leader|leader changed|too many requests|rpc not supported for learner)$|No connection established|.*ECONNREFUSED)/;

/** Whether a failed request definitely has no effect. After any other error it may still be applied. */
export function isDefinite({ code, details }: CallError): boolean {
  return REJECTED.has(code) || NOT_PROPOSED.test(details);
}
