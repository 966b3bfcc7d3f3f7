/**
 * The work on the backup repository, which needs root: a backup directory is outside of the sandbox. The supervisor
 * starts `main.ts` for each connection. Request and result are one line of JSON each.
 */
import { type Socket, connect } from "node:net";
import { text } from "node:stream/consumers";
import type { GatewayOptions, OffSitePrune, SweepResult } from "@trireme/apiserver";
import { jobSocketOf } from "@trireme/machine";

export type BackupJob =
  | { readonly type: "save" }
  | ({ readonly type: "prune" } & OffSitePrune)
  | ({ readonly type: "serve" } & GatewayOptions);

/** Starts a job on the server with the data directory `dir`. The end of the connection cancels it. */
export function startBackupJob(dir: string, job: BackupJob, signal?: AbortSignal): Socket {
  const socket = connect({ path: jobSocketOf({ dir }), signal });
  socket.write(`${JSON.stringify(job)}\n`);
  return socket;
}

/** Runs a job to its end. Its problems include a failure to run. */
export async function runBackupJob(dir: string, job: BackupJob, signal: AbortSignal): Promise<SweepResult> {
  try {
    return JSON.parse(await text(startBackupJob(dir, job, signal))) as SweepResult;
  } catch (thrown) {
    return { problems: [`the backup job did not complete; see the supervisor's log: ${String(thrown)}`], removed: [] };
  }
}
