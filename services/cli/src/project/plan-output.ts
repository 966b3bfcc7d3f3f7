import { CONFIGMAPS, type KubeObject, SECRETS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ACTIVE_KINDS, addedFields, addedObjects } from "@trireme/compose";
import {
  type Difference,
  type ObjectChange,
  recordedChanges,
  replacedSources,
  summarize,
  watchManagersOf,
} from "@trireme/release";
import { structuredPatch } from "diff";
import { ignoreNotFound } from "../access/access.ts";
import { type Paint, isTerminal, painter, plainLine } from "../colour.ts";
import type { Change } from "../manifests/apply.ts";
import { formatPlan } from "../manifests/diff.ts";
import type { PublishedUrls } from "../manifests/urls.ts";
import { printLine } from "../objects/output.ts";
import type { Target } from "../objects/resolve.ts";
import { hasRollouts } from "../objects/rollout.ts";
import { ignoreForbidden } from "../objects/scope.ts";
import { COMPOSE_MANAGER } from "./prune.ts";

/** Maximum number of changed lines for which a file's difference is computed. */
const MAX_EDITS = 1000;

/** Formats differences as lines. Without `paint`, the changed lines of files are omitted. */
export function formatSummary(differences: readonly Difference[], paint?: Paint): string[] {
  return differences.flatMap(({ subject, text, contents }) => [
    plainLine(`${subject}: ${text}`),
    ...(paint && contents ? changedLines(...contents) : []).map((line) =>
      paint!(line.startsWith("+") ? "green" : line.startsWith("-") ? "red" : "dim", `    ${plainLine(line)}`),
    ),
  ]);
}

function changedLines(before: string, after: string): string[] {
  const patch = structuredPatch("", "", before, after, "", "", { context: 1, maxEditLength: MAX_EDITS });
  const lines = (patch?.hunks ?? []).flatMap((hunk, i) => [...(i > 0 ? ["..."] : []), ...hunk.lines]);
  return lines.filter((line) => !line.startsWith("\\"));
}

/** Whether a change belongs to a compose project. Only projects delete objects. */
export function isProjectChange({ manifest, result }: Change): boolean {
  return manifest.fieldManager === COMPOSE_MANAGER || result === "deleted";
}

/** Prints the changes to a compose project in its own terms, and others as differences of manifests. */
export async function printPlan(client: ApiClient, changes: readonly Change[], asManifests = false): Promise<void> {
  const paint = painter(process.stdout);
  const own = asManifests ? [] : changes.filter(isProjectChange);
  const others = changes.filter((one) => !own.includes(one));
  const lines = formatSummary([...(await differencesOf(client, own)), ...(await strangersOf(client, changes))], paint);
  process.stdout.write(lines.map((line) => `${line}\n`).join(""));
  if (lines.length === 0 || others.some(({ result }) => result !== "unchanged"))
    process.stdout.write(formatPlan(others, paint));
}

/** Prints what an apply is about to change in a compose project. Returns the lines for its revision. */
export async function printChanges(client: ApiClient, project: string, changes: readonly Change[]): Promise<string[]> {
  const own = changes.filter(isProjectChange);
  const differences = await summaryOf(client, own);
  const lines = formatSummary([...differences, ...additionsOf(own)]);
  for (const line of lines.length > 0 ? lines : [`project ${project} unchanged`]) printLine(line);
  return recordedChanges(differences);
}

export async function differencesOf(client: ApiClient, changes: readonly Change[]): Promise<Difference[]> {
  return [...(await summaryOf(client, changes)), ...additionsOf(changes)];
}

async function summaryOf(client: ApiClient, planned: readonly Change[]): Promise<Difference[]> {
  const changes = planned.map(({ manifest: { object, resource }, ...rest }): ObjectChange => ({
    ...rest,
    object: { ...object, kind: resource.kind },
  }));
  const requests = replacedSources(changes).map(({ kind, name, namespace }) =>
    ignoreForbidden(
      ignoreNotFound(client.resource<KubeObject>(kind === "Secret" ? SECRETS : CONFIGMAPS, namespace).get(name)),
    ),
  );
  return summarize(
    changes,
    (await Promise.all(requests)).flatMap((one) => one ?? []),
  );
}

function additionsOf(changes: readonly Change[]): Difference[] {
  // Skip objects that `tri watch` has changed: the apply removes its fields, and reports that separately.
  return changes.flatMap(({ manifest, before, after }) =>
    before && after && watchManagersOf(after).length === 0 ? addedFields(manifest.object, after) : [],
  );
}

/** Describes the objects in the namespace of a project that its files do not account for. */
async function strangersOf(client: ApiClient, changes: readonly Change[]): Promise<Difference[]> {
  const project = changes.find((one) => isProjectChange(one) && one.manifest.resource.kind === "Namespace")?.before;
  if (project === undefined) return [];
  const lists = ACTIVE_KINDS.map(async (resource) => {
    const { items } = await client.resource<KubeObject>(resource, project.metadata.name).list();
    return items.map((object) => ({ resource, object }));
  });
  const planned = changes.flatMap(({ before }) => before ?? []);
  return addedObjects((await Promise.all(lists)).flat(), planned);
}

/** Prints one line for each URL. On a terminal, several URLs are followed by their services. */
export function printUrls(lines: readonly string[], live: readonly Target[], urlsOf: PublishedUrls["of"]): void {
  const workloads = isTerminal(process.stdout) && lines.length > 1 ? live.filter(hasRollouts) : [];
  for (const line of lines) {
    const owners = workloads.filter(({ object }) => urlsOf(object).includes(line.split(" ")[0]!));
    printLine([line, ...owners.map(({ object }) => painter(process.stdout)("dim", object.metadata.name))].join("  "));
  }
}
