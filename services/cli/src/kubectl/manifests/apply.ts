import { APPLY_PATH, type Api } from "@trireme/api";
import { type ErrorCode, hasCode, retryUntil } from "@trireme/base";
import { type ApiClient, requestJson } from "@trireme/client";
import { MANIFEST_MANAGER } from "@trireme/contracts";
import { type ObjectOutcome, type Change as Planned, applyManifest } from "@trireme/release";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError } from "../../shared/errors/problem.ts";
import { nameOf } from "../objects/resolve.ts";
import { problemsIn } from "./parse.ts";
import { type ResolvedManifest, namespaceOf } from "./resolve.ts";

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

/** Longer than the server's own limit, whose error says more. */
const APPLY_TIMEOUT_MS = 65_000;

/** Returns the port of shared code, with the apply of whole manifests. */
export function apiWithManifests(client: ApiClient): Api {
  return {
    resource: (resource, namespace) => client.resource(resource, namespace),
    applyManifest: (body, query) =>
      requestJson(client, "POST", `${APPLY_PATH}?${new URLSearchParams(query)}`, {
        body,
        timeoutMs: APPLY_TIMEOUT_MS,
      }) as ReturnType<NonNullable<Api["applyManifest"]>>,
  };
}

/** Repeats an apply while a server fails over. An object keeps the outcome of the last attempt that has reached it. */
async function send(
  client: ApiClient,
  manifests: readonly ResolvedManifest[],
  dryRun: boolean,
): Promise<ObjectOutcome[]> {
  const all = manifests.map((manifest) => ({ fieldManager: MANIFEST_MANAGER, ...manifest }));
  let outcomes: ObjectOutcome[] = [];
  try {
    await retrying(async () => {
      const latest = await applyManifest(apiWithManifests(client), all, dryRun);
      outcomes = latest.map((one, i) => (one.result || one.error || !outcomes[i]?.result ? one : outcomes[i]));
      for (const { error } of latest) if (hasCode(error, TRANSIENT)) throw error;
    });
  } catch (thrown) {
    if (!outcomes.some(({ error }) => error === thrown)) throw thrown;
  }
  return outcomes;
}

/**
 * Dry-runs manifests that follow the `planned` changes of a project, and returns all changes. Throws if one is rejected,
 * so that an invalid object does not cause a partial apply.
 */
export async function planChanges(
  client: ApiClient,
  manifests: readonly ResolvedManifest[],
  planned: readonly Change[],
): Promise<Change[]> {
  // The manifests may lie in the new namespace of the project.
  const namespace = planned.find(
    ({ manifest, result }) =>
      manifest.resource.kind === "Namespace" &&
      result === "created" &&
      manifests.length > 0 &&
      !manifests.some((one) => nameOf(one) === nameOf(manifest)),
  );
  const all = [...manifests, ...(namespace ? [namespace.manifest] : [])];
  const outcomes = namespace?.rejection ? [] : await send(client, all, true);
  const problems = [
    ...planned.flatMap(({ manifest, rejection }) => (rejection ? problemsIn(manifest, rejection) : [])),
    ...outcomes.flatMap(({ error }, i) => (error ? problemsIn(all[i]!, error) : [])),
  ];
  if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was applied" });
  const changes = manifests.map((manifest, i): Change => {
    const { result, before, after = manifest.object, warnings = [] } = outcomes[i]!;
    return { manifest, result: result!, before, after, warnings };
  });
  return [...planned, ...changes];
}

/** Creates or updates objects, and reports those that were written. Only a release deletes or replaces any. */
export async function applyChanges(
  client: ApiClient,
  changes: readonly Change[],
  report: (change: Change) => void,
): Promise<Change[]> {
  const manifests = changes.map(({ manifest }) => manifest);
  const outcomes = await send(client, manifests, false).catch((cause: unknown) => {
    throw new CliError(problemsOf(cause), { outcome: "some objects may have been applied", cause });
  });
  const applied = changes.flatMap((change, i) => {
    const { result, after = change.manifest.object } = outcomes[i]!;
    return result === undefined ? [] : { ...change, after };
  });
  for (const change of applied) report(change);
  const problems = outcomes.flatMap(({ error }, i) => (error ? problemsIn(manifests[i]!, error) : []));
  if (problems.length === 0) return applied;
  throw new CliError(problems, { outcome: `${applied.length} of ${changes.length} objects were applied` });
}

/** Formats a change like kubectl. */
export function describeChange({ manifest, result }: Change): string {
  const namespace = namespaceOf(manifest.object);
  return `${nameOf(manifest)} ${result}${namespace === "default" ? "" : ` (${namespace})`}`;
}
