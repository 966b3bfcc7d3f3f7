import { PROJECTS, type Project } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { cancelPatch } from "@trireme/contracts";
import { cancelRestore } from "@trireme/operations";
import { releaseProgress } from "@trireme/release";

const POLL_MS = 100;

/** The part of `status.release` that shows whether a release has applied anything. */
interface Checkpoint {
  readonly step?: string;
  readonly data?: { readonly type: string };
  readonly hasSuperseded?: boolean;
}

/**
 * Cancels a release that still waits for its backup or its restore. The controllers decide. Returns the outcome in
 * words, or undefined if the release goes on.
 */
export async function cancelRelease(client: ApiClient, submitted: Project): Promise<string | undefined> {
  const { name } = submitted.metadata;
  const projects = client.resource<Project>(PROJECTS, name);
  for (; ; await sleep(POLL_MS)) {
    const live = await projects.get(name);
    const progress = releaseProgress(submitted, live);
    if (progress === "pending") continue;
    if (progress === "superseded") return `a later request for ${name} has superseded this one`;
    if (progress === "finished") return `the release has ended: ${live.status?.message}`;
    const { data, hasSuperseded, step } = (live.status?.release ?? {}) as Checkpoint;
    if (step !== "Plan" || data?.type === "Done") return undefined;
    if (data?.type === "Restore") return cancelRestore(client, name, submitted.spec.restore!.name);
    if (data === undefined) continue;
    // Such a release has to complete or undo what the earlier one has applied.
    if (hasSuperseded) return undefined;
    await projects.patch(name, cancelPatch(submitted));
  }
}
