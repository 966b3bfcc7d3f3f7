/** Executes a request of Deploy, Rollback or Remove at most once, on whichever servers receive it. */
import { TriremeError, hasCode, sleepOn } from "@trireme/base";
import type { DeployCall, DeployParts } from "./follow.ts";
import { awaitRelease, findRelease, followRelease, startRelease } from "./projects.ts";
import type { Execution, Request } from "./request.ts";

/** A call that has lost a race leaves the other call this time to finish its writes. */
const BACKOFF_MS = 500;
const MAX_ATTEMPTS = 4;

/**
 * Returns once the request is written, by this call or by an earlier one. Throws AlreadyExists if its ID has been used for
 * another source, and NotFound if it has neither a source nor a record.
 */
export async function execute(parts: DeployParts, call: DeployCall, request: Request): Promise<Execution> {
  const { id, namespace, source, dryRun } = request;
  const follow: Execution["follow"] = () => followRelease(parts, call, request);
  const deadline = parts.clock.monotonic() + request.timeoutMs;
  let generation: number | undefined;
  for (let attempt = 1; ; attempt++) {
    // This also authorizes a dry run, before it occupies the planner.
    const { project: current, digest } = await findRelease(parts, call, request);
    if (digest !== undefined && !dryRun) {
      if (source === undefined || digest === request.digest) return { changes: [], warnings: [], follow };
      throw new TriremeError("AlreadyExists", `the request ID "${id}" has been used for another source`);
    }
    if (source === undefined) {
      const fix = "send it again with its source, unless it has been accepted before";
      throw new TriremeError("NotFound", `namespace ${namespace} has no accepted request with the ID "${id}"`, { fix });
    }
    // A race that another request has won does not count, since any number of them may be waiting.
    if (current?.metadata.generation !== generation && parts.clock.monotonic() < deadline) attempt = 1;
    generation = current?.metadata.generation;
    let mustWait = false;
    // The stream keeps its seat, but these end with the writes.
    const held = [call.admit("mutating")];
    const buffer = (bytes: number): void => void held.push(call.admit("bufferedBytes", bytes));
    try {
      const started = await startRelease(parts, { ...call, buffer, current }, request, source);
      if (started !== undefined) return { ...started, follow };
      mustWait = true;
    } catch (cause) {
      if (!hasCode(cause, ["AlreadyExists", "Conflict", "Fenced"])) throw cause;
      if (attempt >= MAX_ATTEMPTS && !hasCode(cause, "Fenced")) throw cause;
      if (attempt >= MAX_ATTEMPTS)
        throw new TriremeError("ServiceUnavailable", `other releases keep changing ${namespace}`, { cause });
    } finally {
      for (const release of held) release();
    }
    if (mustWait) await awaitRelease(parts, call, current!, deadline);
    else await sleepOn(parts.clock, attempt * BACKOFF_MS);
  }
}
