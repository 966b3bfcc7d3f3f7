/** Executes a request of Deploy at most once, on whichever servers receive it. */
import { TriremeError, hasCode, ignoring, sleepOn } from "@trireme/base";
import type { DeployCall, DeployParts } from "./follow.ts";
import { followManifest, recordsOf, startManifest } from "./manifests.ts";
import { findRelease, followRelease, startRelease } from "./projects.ts";
import type { Execution, Request } from "./request.ts";

/** A call that has lost a race leaves the other call this time to finish its writes. */
const BACKOFF_MS = 500;
const MAX_ATTEMPTS = 4;

/**
 * Returns once the request is written, by this call or by an earlier one. Throws AlreadyExists if its ID has been used for
 * another source, and NotFound if it has neither a source nor a record.
 */
export async function execute(parts: DeployParts, call: DeployCall, request: Request): Promise<Execution> {
  for (let attempt = 1; ; attempt++) {
    const start = await find(parts, call, request);
    // The stream keeps its seat, but these end with the writes.
    const held = [call.admit("mutating")];
    try {
      return await start((bytes) => void held.push(call.admit("bufferedBytes", bytes)));
    } catch (cause) {
      if (!hasCode(cause, ["AlreadyExists", "Conflict", "Fenced"])) throw cause;
      if (attempt === MAX_ATTEMPTS && !hasCode(cause, "Fenced")) throw cause;
      if (attempt === MAX_ATTEMPTS)
        throw new TriremeError("ServiceUnavailable", "another call is executing this request", { cause });
    } finally {
      for (const release of held) release();
    }
    await sleepOn(parts.clock, attempt * BACKOFF_MS);
  }
}

type Start = (buffer: (bytes: number) => void) => Promise<Execution> | Execution;

/** Looks up the ID of a request, and returns what remains to be done. */
async function find(parts: DeployParts, call: DeployCall, request: Request): Promise<Start> {
  const { id, namespace, source, dryRun } = request;
  const records = recordsOf(parts, call, request);
  // A caller needs rights only for the record of its own kind of request.
  const lookUp = async <T>(isOwn: boolean, read: () => Promise<T>): Promise<T | undefined> =>
    dryRun ? undefined : ignoring(isOwn ? "NotFound" : ["NotFound", "Forbidden"], read());
  const isCompose = source?.$case === "compose";
  const release = await lookUp(isCompose, () => findRelease(parts, call, request));
  const record = release === undefined ? await lookUp(!isCompose, () => records.read()) : undefined;
  // A user can give a release the hashes of a manifest, which its Lease shows.
  const isOther =
    (release ?? record?.state.digest ?? request.digest) !== request.digest || (release !== undefined && !isCompose);
  if (source !== undefined && isOther)
    throw new TriremeError("AlreadyExists", `the request ID "${id}" has been used for another source`);
  const resumed = (follow: Execution["follow"]) => () => ({ changes: [], warnings: [], follow });
  if (release !== undefined) return resumed(() => followRelease(parts, call, request));
  if (record !== undefined && record.state.step !== "writing")
    return resumed(() => followManifest(parts, call, records, record));
  if (source?.$case === "compose") return () => startRelease(parts, call, request, source.value);
  if (source !== undefined) return (buffer) => startManifest(parts, { ...call, buffer }, request, source.value, record);
  const fix = "send it again with its source, unless it has been accepted before";
  throw new TriremeError("NotFound", `namespace ${namespace} has no accepted request with the ID "${id}"`, { fix });
}
