/**
 * The work on the backup repository, which needs root: agents write a directory as root. The supervisor starts
 * `main.ts` for each connection. Request and response are one line of JSON each.
 */
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import type { OffSitePrune, SweepResult } from "@trireme/apiserver";
import { jobSocketOf } from "@trireme/machine";

export type BackupJob = { readonly type: "save" } | ({ readonly type: "prune" } & OffSitePrune);

/** Runs a job on the server with the data directory `dir`. Its problems include a failure to run. */
export async function runBackupJob(dir: string, job: BackupJob, signal: AbortSignal): Promise<SweepResult> {
  const socket = connect({ path: jobSocketOf({ dir }), signal });
  // The end of the input would cancel the job.
  socket.write(`${JSON.stringify(job)}\n`);
  try {
    return JSON.parse(await text(socket)) as SweepResult;
  } catch (thrown) {
    return { problems: [`the backup job did not complete; see the supervisor's log: ${String(thrown)}`], removed: [] };
  }
}
