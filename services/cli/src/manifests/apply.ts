import { type ErrorCode, retryUntil } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { MANIFEST_MANAGER } from "@trireme/extensions";
import { type Applied, type Change as Planned, applyObject, changeOf, planObject, readLive } from "@trireme/release";
import { CliError } from "../errors/problem.ts";
import { nameOf } from "../objects/resolve.ts";
import { problemsIn } from "./parse.ts";
import { type ResolvedManifest, namespaceOf, resourcesDefinedBy } from "./resolve.ts";

/** A planned or applied change to one object, with its place in the files. */
export interface Change extends Omit<Planned, "object"> {
  readonly manifest: ResolvedManifest;
}

const TRANSIENT: readonly ErrorCode[] = [
  "Unknown",
  "InternalError",
  "BadGateway",
  "ServiceUnavailable",
  "Timeout",
  "TooManyRequests",
];

/** Repeats idempotent requests while a server fails over. */
export function retrying<T>(requests: () => Promise<T>): Promise<T> {
  return retryUntil(requests, { intervalMs: 200, timeoutMs: 20_000, retryIf: ({ code }) => TRANSIENT.includes(code) });
}

const appliedOf = (manifest: ResolvedManifest): Applied => ({ fieldManager: MANIFEST_MANAGER, ...manifest });

/**
 * Dry-runs manifests that follow the `planned` changes, and returns all changes. Throws if one is rejected, so that an
 * invalid object does not cause a partial apply.
 */
export async function planChanges(
  client: ApiClient,
  manifests: readonly ResolvedManifest[],
  planned: readonly Change[],
): Promise<Change[]> {
  const changes = [...planned];
  const problems = planned.flatMap(({ manifest, rejection }) => (rejection ? problemsIn(manifest, rejection) : []));
  for (const manifest of manifests) {
    const { object } = manifest;
    try {
      const before = await readLive(client, manifest);
      const change = changes.some((earlier) => isPrerequisite(earlier, manifest))
        ? changeOf(object, before, object)
        : await retrying(() => planObject(client, appliedOf(manifest), before));
      if (change.rejection) throw change.rejection;
      changes.push({ ...change, manifest });
    } catch (thrown) {
      problems.push(...problemsIn(manifest, thrown));
    }
  }
  if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was applied" });
  return changes;
}

/** Whether a dry run of an object may fail only because an earlier change is not applied yet. */
function isPrerequisite({ manifest, result }: Change, { resource, object }: ResolvedManifest): boolean {
  const { kind, metadata } = manifest.object;
  if (result === "unchanged") return false;
  if (kind === "Namespace") return result === "created" && metadata.name === object.metadata.namespace;
  if (kind === "ServiceAccount" || kind === "PriorityClass") return result === "created" && resource.kind === "Pod";
  return resourcesDefinedBy([manifest]).some((one) => one.group === resource.group && one.kind === resource.kind);
}

/** Creates or updates objects, and reports each when it is done. Only a release deletes or replaces any. */
export async function applyChanges(
  client: ApiClient,
  changes: readonly Change[],
  report: (change: Change) => void,
): Promise<Change[]> {
  const applied: Change[] = [];
  for (const change of changes) {
    const { manifest } = change;
    try {
      applied.push({ ...change, after: await retrying(() => applyObject(client, appliedOf(manifest))) });
      report(change);
    } catch (cause) {
      const outcome = `${applied.length} of ${changes.length} objects were applied`;
      throw new CliError(problemsIn(manifest, cause), { outcome, cause });
    }
  }
  return applied;
}

/** Formats a change like kubectl. */
export function describeChange({ manifest, result }: Change): string {
  const namespace = namespaceOf(manifest.object);
  return `${nameOf(manifest)} ${result}${namespace === "default" ? "" : ` (${namespace})`}`;
}
