/** The assertions of libs/base. The agent retries after any error, which would hide a broken invariant. */
import { AssertionError } from "../../../../libs/base/src/assert.ts";
import { running } from "./context.ts";
import type { Process } from "./machine.ts";

export { AssertionError, assertSafeInteger, unreachable } from "../../../../libs/base/src/assert.ts";

/** Also fails the seed if the process of a machine runs it. */
export function assert(condition: unknown, message: string): asserts condition {
  if (condition) return;
  const error = new AssertionError(message);
  (running.getStore() as Process | undefined)?.machine.context.time.fail(error);
  throw error;
}
