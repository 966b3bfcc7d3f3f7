import { isDeepStrictEqual } from "node:util";
import { type KubeObject, parseWarnings } from "@trireme/api";
import { type ErrorCode, hasCode, parseJson, pollUntil } from "@trireme/base";
import type { ApiClient, RawResponse } from "@trireme/client";
import { MANIFEST_MANAGER } from "@trireme/extensions";
import { desiredState } from "@trireme/release";
import { ignoreNotFound } from "../access/access.ts";
import { CliError, type Problem } from "../errors/problem.ts";
import { parseResponse } from "../local/api.ts";
import { clientFor, nameOf } from "../objects/resolve.ts";
import { problemsIn } from "./parse.ts";
import { type ResolvedManifest, namespaceOf, pathOf, resourcesDefinedBy } from "./resolve.ts";

/** A planned or applied change to one object. */
export interface Change {
  readonly manifest: ResolvedManifest;
  readonly result: "created" | "configured" | "replaced" | "unchanged" | "deleted";
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject | undefined;
  /** The warnings of the dry run. */
  readonly warnings?: readonly string[];
}

/** Dry-runs the objects, so that an invalid one does not cause a partial apply. */
export async function planChanges(client: ApiClient, manifests: readonly ResolvedManifest[]): Promise<Change[]> {
  const changes: Change[] = [];
  const problems: Problem[] = [];
  for (const manifest of manifests) {
    try {
      const before = await readLive(client, manifest);
      if (changes.some((earlier) => isPrerequisite(earlier, manifest))) {
        changes.push({ manifest, result: before ? "configured" : "created", before, after: manifest.object });
      } else changes.push(await planChange(client, manifest, before));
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

async function planChange(
  client: ApiClient,
  manifest: ResolvedManifest,
  before: KubeObject | undefined,
): Promise<Change> {
  if (manifest.isCreateOnly && before !== undefined) return { manifest, result: "unchanged", before, after: before };
  try {
    const dryRun = await send(client, manifest, true);
    const [after, warnings] = [
      parseResponse<KubeObject>(dryRun),
      parseWarnings([dryRun.headers.warning ?? []].flat().join()),
    ];
    if (before === undefined) return { manifest, result: "created", after, warnings };
    const isSame = isDeepStrictEqual(desiredState(before), desiredState(after));
    return { manifest, result: isSame ? "unchanged" : "configured", before, after, warnings };
  } catch (thrown) {
    if (before === undefined || !manifest.isReplaceable || !hasCode(thrown, "Invalid")) throw thrown;
    // Retry under a new name. If that succeeds, the update was rejected because of an immutable field.
    const { name } = before.metadata;
    const object = { ...manifest.object, metadata: { ...manifest.object.metadata, name: UNUSED_NAME } };
    const response = await send(client, { ...manifest, object }, true);
    if (response.status >= 400) throw thrown;
    const { uid = UNUSED_NAME } = parseResponse<KubeObject>(response).metadata;
    // Restore the real name and uid, which the server copies into a Job's labels and selector.
    const text = response.body
      .toString()
      .replaceAll(UNUSED_NAME, name)
      .replaceAll(uid, before.metadata.uid ?? "");
    return { manifest, result: "replaced", before, after: parseJson(text) as KubeObject };
  }
}

const UNUSED_NAME = "tri-dry-run-replacement";

/** Creates or updates objects, and reports each when it is done. Only a release deletes or replaces any. */
export async function applyChanges(
  client: ApiClient,
  changes: readonly Change[],
  report: (change: Change) => void,
): Promise<Change[]> {
  const applied: Change[] = [];
  for (const change of changes) {
    const { manifest, result } = change;
    try {
      const isSkipped = manifest.isCreateOnly && result === "unchanged";
      const after = isSkipped ? change.after : parseResponse<KubeObject>(await send(client, manifest, false));
      applied.push({ ...change, after });
      report(change);
    } catch (cause) {
      const outcome = `${applied.length} of ${changes.length} objects were applied`;
      throw new CliError(problemsIn(manifest, cause), { outcome, cause });
    }
  }
  return applied;
}

function readLive(client: ApiClient, manifest: ResolvedManifest): Promise<KubeObject | undefined> {
  return ignoreNotFound(clientFor(client, manifest).get(manifest.object.metadata.name));
}

/** Server-side apply is idempotent, so it is retried while a server fails over. */
const SEND_TIMEOUT_MS = 20_000;
const RETRY_MS = 200;
const TRANSIENT_CODES: ReadonlySet<ErrorCode> = new Set([
  "Unknown",
  "ServiceUnavailable",
  "Timeout",
  "TooManyRequests",
]);

async function send(client: ApiClient, manifest: ResolvedManifest, dryRun: boolean): Promise<RawResponse> {
  const query = new URLSearchParams({
    fieldManager: manifest.fieldManager ?? MANIFEST_MANAGER,
    force: "true",
    fieldValidation: "Strict",
  });
  if (dryRun) query.set("dryRun", "All");
  const path = `${pathOf(manifest)}?${query.toString()}`;
  const request = { body: manifest.object, headers: { "content-type": "application/apply-patch+yaml" } };
  let response!: RawResponse;
  await pollUntil(async () => (response = await client.raw("PATCH", path, request)).status < 500, {
    intervalMs: RETRY_MS,
    timeoutMs: SEND_TIMEOUT_MS,
    retryIf: ({ code }) => TRANSIENT_CODES.has(code),
  });
  return response;
}

/** Formats a change like kubectl. */
export function describeChange({ manifest, result }: Change): string {
  const namespace = namespaceOf(manifest.object);
  return `${nameOf(manifest)} ${result}${namespace === "default" ? "" : ` (${namespace})`}`;
}
