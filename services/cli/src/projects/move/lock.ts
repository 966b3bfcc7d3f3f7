/** Keeps two commands from moving one project at once. They would share the staging folders of its volumes. */
import { LEASES, type Lease, formatMicroTime } from "@trireme/api";
import { hasCode, retryUntil, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { MOVE_LEASE } from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";

/** A Lease that does not change for this long belongs to a command that was killed. No clocks are compared. */
const DURATION_SECONDS = 15;
const RENEW_MS = 2_000;
/** A laptop that wakes up has dead connections at first. */
const CHECK = { timeoutMs: 10_000, intervalMs: 500, retryIf: (error: Error) => !isLost(error) };

const isLost = (thrown: unknown): boolean => hasCode(thrown, ["Conflict", "NotFound"]);

export interface MoveLock extends AsyncDisposable {
  /** Renews the Lease. Throws Conflict if another command has taken it over, as from one that was suspended. */
  check(): Promise<void>;
}

/** Holds a Lease in the project until the result is disposed. Throws if another command keeps renewing it. */
export async function lockMove(client: ApiClient, project: string, progress: Progress): Promise<MoveLock> {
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
  const renew = () =>
    leases.patch(MOVE_LEASE, { type: "merge", body: { metadata: { uid: metadata.uid! }, spec: spec() } });
  // A failed renewal or deletion only lets the Lease expire, which must not interrupt the move.
  const timer = setInterval(() => void Promise.allSettled([renew()]), RENEW_MS);
  return {
    async check() {
      await retryUntil(renew, CHECK).catch((cause: unknown) => {
        if (!isLost(cause)) throw cause;
        throw cliError("conflict", `another command has taken over the move of ${project}, so this one ends here`, {
          cause,
          fix: "`tri status` and `docker compose ps` show where it runs now",
        });
      });
    },
    async [Symbol.asyncDispose]() {
      clearInterval(timer);
      await Promise.allSettled([leases.delete(MOVE_LEASE, { preconditions: { uid: metadata.uid! } })]);
    },
  };
}
