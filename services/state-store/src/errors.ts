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

/** The fix for a member whose files are unusable. The commands depend on the other servers. */
export const REPLACE_MEMBER =
  "This member must be replaced: move only the folder `store` out of the server's data directory and keep it, " +
  "then run `tri doctor` there for the commands";

export function serverError(kind: keyof typeof SERVER_ERRORS): TriremeError {
  const [code, message] = SERVER_ERRORS[kind];
  return new TriremeError(code, message);
}
