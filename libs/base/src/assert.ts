/**
 * Thrown on a broken invariant: a bug in Trireme, never a user error. The process exits and restarts from durable state,
 * unless that state would break the invariant again. Then only the action is refused.
 */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/** Throws {@link AssertionError} unless `condition` holds. `message` states the invariant. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Marks an unreachable branch; the type `never` makes the compiler check that a `switch` is exhaustive. */
export function unreachable(value: never, message = "unreachable"): never {
  throw new AssertionError(`${message}: ${String(value)}`);
}

/** Asserts that a term, index or revision is an integer that a `number` represents exactly. */
export function assertSafeInteger(value: number, name: string): void {
  assert(Number.isSafeInteger(value), `${name} must be a safe integer, got ${value}`);
}
