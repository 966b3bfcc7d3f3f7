import type { ApiClient, DeleteOptions } from "@trireme/client";
import { isFromComposeFile } from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { announceOnInterrupt } from "../../shared/interrupt.ts";
import { waitFor } from "./follow.ts";
import { printLine } from "./output.ts";
import { type Target, clientFor, qualified } from "./resolve.ts";

export interface Deletion extends DeleteOptions {
  readonly dryRun?: boolean;
  /** Whether to wait until the objects are gone. Default: true. */
  readonly wait?: boolean;
  readonly deadline?: AbortSignal | undefined;
}

/** Deletes objects that were read from the server, unless they have been recreated since. Prints a line for each. */
export async function deleteTargets(
  client: ApiClient,
  targets: readonly Target[],
  deletion: Deletion = {},
  lineOf = deletedLine,
): Promise<void> {
  const { dryRun = false, wait = true, deadline, ...options } = deletion;
  for (const target of targets) {
    const { name, uid = "" } = target.object.metadata;
    const request: DeleteOptions = { propagationPolicy: "Background", ...options, preconditions: { uid } };
    // The object may have been deleted together with an earlier one.
    if (!dryRun) await ignoreNotFound(clientFor(client, target).delete(name, request));
    printLine(`${lineOf(target)}${dryRun ? " (dry run)" : ""}`);
  }
  if (dryRun || !wait) return;
  using _state = announceOnInterrupt("the deletion continues in the cluster");
  for (const target of targets) {
    // A custom resource is no longer served once its definition is deleted.
    await ignoreNotFound(waitFor(client, target, (object) => (object === undefined ? true : undefined), deadline));
  }
}

function deletedLine({ resource, object }: Target): string {
  const { name, namespace } = object.metadata;
  const isVolume = resource.kind === "PersistentVolumeClaim" && isFromComposeFile(object);
  const noun = isVolume ? "volume" : qualified(resource.singular, resource);
  return `${noun} "${name}" deleted${namespace ? ` from ${namespace}` : ""}`;
}
