/**
 * Assertions, the error type, clock and random number interfaces, and a bounded queue.
 *
 * Callers must:
 * - throw {@link TriremeError} for expected failures (bad input, network errors) and {@link assert} invariants;
 * - catch an AssertionError below main only to refuse an action on durable state, as DESIGN.md says.
 */
export { AssertionError, assert, assertSafeInteger, unreachable } from "./assert.ts";
export { BTree } from "./b-tree.ts";
export { type Backoff, backoffDelay } from "./backoff.ts";
export { BlockAllocator, unshared } from "./block-allocator.ts";
export { BoundedMap } from "./bounded-map.ts";
export {
  type Clock,
  MAX_TIMEOUT_MS,
  STANDALONE_PERIOD_MS,
  afterIterations,
  cpuTime,
  isSamePeriod,
  pollUntil,
  repeat,
  retryUntil,
  sleep,
  sleepOn,
  systemClock,
  untilNextPeriod,
  within,
} from "./clock.ts";
export {
  type ErrorCause,
  type ErrorCode,
  type ErrorDetails,
  type ErrorReason,
  ProblemError,
  TriremeError,
  errorFrom,
  hasCode,
  ignoring,
  ignoringSync,
  parseReason,
  reasonOf,
} from "./error.ts";
export { EventQueue } from "./event-queue.ts";
export {
  EXIT_REMOVED,
  REPLACEMENTS_FILE,
  STORE_DAMAGE_FILE,
  type StoreDamage,
  parseStoreDamage,
} from "./store-state.ts";
export { fnv1a } from "./fnv1a.ts";
export { collectAfter, collectWhenIdle } from "./collection.ts";
export { type Int64, exactNumber, isNumeric, parseJson, stringifyJson, toInt64, tryParseJson } from "./json/json.ts";
export { Keepalive } from "./keepalive.ts";
export { ManualClock } from "./manual-clock.ts";
export { cloneJson, isRecord, ownValue } from "./json/own-value.ts";
export { PingTimeout } from "./ping-timeout.ts";
export { type Prng, createPrng } from "./prng.ts";
export { ReadBuffer, readAtMost } from "./read-buffer.ts";
export { RunningClock } from "./running-clock.ts";
export { KeyedMutex, Semaphore } from "./semaphore.ts";
export { Throttle } from "./throttle.ts";
export { KUBERNETES_MINOR, KUBERNETES_VERSION, VERSION } from "./version.ts";
export { type Cutoff, isFuture, msUntilExpired, onClockStep } from "./wall-time.ts";
export { whenClosed } from "./when-closed.ts";
export { untilAborted } from "./until-aborted.ts";
export { withoutStacks } from "./without-stacks.ts";
