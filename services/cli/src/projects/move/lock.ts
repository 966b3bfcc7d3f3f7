/** Keeps two commands from moving one project at once. They would share the staging folders of its volumes. */
import { LEASES, type Lease, formatMicroTime } from "@trireme/api";
import { hasCode, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";

export const MOVE_LEASE = "tri-move";
/** A Lease that does not change for this long belongs to a command that was killed. No clocks are compared. */
const DURATION_SECONDS = 15;
const RENEW_MS = 2_000;

/** Holds a Lease in the project until the result is disposed. Throws if another command keeps renewing it. */
export async function lockMove(client: ApiClient, project: string, progress: Progress): Promise<AsyncDisposable> {
  const leases = client.resource<Lease>(LEASES, project);
  const spec = () => ({ leaseDurationSeconds: DURATION_SECONDS, renewTime: formatMicroTime(Date.now()) });
  const acquire = async (): Promise<Lease> => {
    const earlier = await ignoreNotFound(leases.get(MOVE_LEASE));
    if (earlier !== undefined) {
      progress.note(`checking for ${DURATION_SECONDS} s whether an earlier command is still moving ${project}`);
      await sleep(DURATION_SECONDS * 1000);
      await leases.delete(MOVE_LEASE, { preconditions: { resourceVersion: earlier.metadata.resourceVersion! } });
    }
    return leases.create({ metadata: { name: MOVE_LEASE }, spec: spec() });
  };
  const { metadata } = await acquire().catch((cause: unknown) => {
    // If the other command has ended meanwhile, the plan of this one is stale.
    if (!hasCode(cause, ["AlreadyExists", "Conflict", "NotFound"])) throw cause;
    throw cliError("conflict", `another command is moving ${project}`, { cause, fix: "wait until it has finished" });
  });
  // A failed renewal or deletion only lets the Lease expire, which must not interrupt the move.
  const renew = () => Promise.allSettled([leases.patch(MOVE_LEASE, { type: "merge", body: { spec: spec() } })]);
  const timer = setInterval(() => void renew(), RENEW_MS);
  return {
    async [Symbol.asyncDispose]() {
      clearInterval(timer);
      await Promise.allSettled([leases.delete(MOVE_LEASE, { preconditions: { uid: metadata.uid! } })]);
    },
  };
}
