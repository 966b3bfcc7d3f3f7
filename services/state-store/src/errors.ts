import { type ErrorCode, TriremeError } from "@trireme/base";

/**
 * etcd's cluster and member errors. Clients match on the exact message text. The `Unknown` code means that the request
 * may still take effect.
 */
export const SERVER_ERRORS = {
  noLeader: ["ServiceUnavailable", "etcdserver: no leader"],
  timeout: ["Unknown", "etcdserver: request timed out"],
  readTimeout: ["Timeout", "etcdserver: request timed out"],
  leaderChanged: ["ServiceUnavailable", "etcdserver: leader changed"],
  tooManyRequests: ["TooManyRequests", "etcdserver: too many requests"],
  stopped: ["ServiceUnavailable", "etcdserver: server stopped"],
  permissionDenied: ["Forbidden", "etcdserver: permission denied"],
  tooLarge: ["RequestEntityTooLarge", "etcdserver: request is too large"],
  leaderLost: ["Unknown", "etcdserver: request timed out, possibly due to previous leader failure"],
  notLeader: ["NotLeader", "etcdserver: not leader"],
  badTransferee: ["BadRequest", "etcdserver: bad leader transferee"],
  transferTimeout: ["Timeout", "etcdserver: request timed out, leader transfer took too long"],
  notForLearners: ["ServiceUnavailable", "etcdserver: rpc not supported for learner"],
  memberNotFound: ["NotFound", "etcdserver: member not found"],
  memberNotLearner: ["BadRequest", "etcdserver: can only promote a learner member"],
  learnerNotReady: ["BadRequest", "etcdserver: can only promote a learner member which is in sync with leader"],
  tooManyLearners: ["BadRequest", "etcdserver: too many learner members in cluster"],
  peerUrlExists: ["AlreadyExists", "etcdserver: Peer URLs already exists"],
  badMemberUrls: ["BadRequest", "etcdserver: given member URLs are invalid"],
  notEnoughStarted: ["BadRequest", "etcdserver: re-configuration failed due to not enough started members"],
  unhealthy: ["ServiceUnavailable", "etcdserver: unhealthy cluster"],
} as const satisfies Record<string, readonly [ErrorCode, string]>;

/** The files of this member lack what it has acknowledged, or may lack it. It must not run under its ID again. */
export class DamageError extends TriremeError {
  constructor(cause: string) {
    super("InternalError", cause);
  }
}

export function serverError(kind: keyof typeof SERVER_ERRORS): TriremeError {
  const [code, message] = SERVER_ERRORS[kind];
  return new TriremeError(code, message);
}
