import { PROJECTS, type Project } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { cancelPatch } from "@trireme/contracts";
import { cancelRestore } from "@trireme/operations";
import { hasChangedNothing, releaseIn, releaseProgress } from "@trireme/release";

const POLL_MS = 100;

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
    const release = releaseIn(live);
    if (release?.step === "Plan") continue;
    if (release?.step === "Restore") return cancelRestore(client, name, submitted.spec.restore!.name);
    // A release has to complete or undo what an earlier one has applied.
    if (release?.step !== "Backup" || !hasChangedNothing(release)) return undefined;
    await projects.patch(name, cancelPatch(submitted));
  }
}
