/** `tri stop` and `tri watch` change workloads in fields that the compose file does not set. An apply undoes that. */
import type { KubeObject } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import type { Change } from "../manifests/apply.ts";
import { clientFor } from "../objects/resolve.ts";
import { patchWorkload, resumePatch } from "./stop.ts";

/** Prefix of the field managers of `tri watch`. The name of a container follows. */
export const WATCH_MANAGER = "tri-watch-";

export function watchManagersOf({ metadata }: KubeObject): string[] {
  return (metadata.managedFields ?? []).flatMap(({ manager = "" }) =>
    manager.startsWith(WATCH_MANAGER) ? manager : [],
  );
}

/** Starts the stopped workloads among applied changes, and removes what `tri watch` has added to them. */
export async function resetOverrides(client: ApiClient, applied: readonly Change[]): Promise<void> {
  for (const { manifest, after: object } of applied) {
    if (object === undefined || !["apps", "batch"].includes(manifest.resource.group)) continue;
    const { apiVersion, kind, metadata } = object;
    for (const fieldManager of watchManagersOf(object)) {
      // An apply without fields removes those that the manager owns.
      const body = { apiVersion, kind, metadata: { name: metadata.name } };
      await clientFor(client, manifest).patch(metadata.name, { type: "apply", body, fieldManager });
    }
    await patchWorkload(client, { ...manifest, object }, resumePatch(object, manifest.object));
  }
}
