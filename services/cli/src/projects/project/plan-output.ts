import type { KubeObject } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ACTIVE_KINDS, addedObjects, describeNextRuns } from "@trireme/compose";
import { COMPOSE_MANAGER } from "@trireme/contracts";
import { type Difference, type ObjectChange, type Plan, differencesOf } from "@trireme/release";
import { structuredPatch } from "diff";
import { type Paint, isTerminal, painter, plainLine } from "../../shared/colour.ts";
import type { Change } from "../../kubectl/manifests/apply.ts";
import { formatPlan } from "../../kubectl/manifests/diff.ts";
import type { PublishedUrls } from "../../kubectl/manifests/urls.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import type { Target } from "../../kubectl/objects/resolve.ts";
import { hasRollouts } from "../../kubectl/objects/rollout.ts";

export interface Planned {
  /** Those of the project, followed by those of the manifests. */
  readonly changes: readonly Change[];
  readonly plan?: Plan | undefined;
  /** The services and folders whose images an apply would build first. */
  readonly unbuilt?: readonly string[];
}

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

/** Returns the line for the Docker containers that a move stops, if there are any. */
export function describeStop(containers: readonly string[]): string[] {
  return containers.length > 0 ? [plainLine(`the Docker containers ${containers.join(" ")} stop`)] : [];
}

export const isProjectChange = ({ manifest }: Change): boolean => manifest.fieldManager === COMPOSE_MANAGER;

/** Prints the changes to a compose project in its own terms, and others as differences of manifests. */
export async function printPlan(
  client: ApiClient,
  { changes, plan, unbuilt = [] }: Planned,
  asManifests = false,
): Promise<void> {
  const paint = painter(process.stdout);
  const others = changes.filter((one) => asManifests || !isProjectChange(one));
  const own = plan && !asManifests ? differencesOf(plan) : [];
  const text = "may change, since a plan does not build its image";
  const unknown = unbuilt.map((subject) => ({ subject, text }));
  const lines = formatSummary([...own, ...unknown, ...(await strangersOf(client, changes))], paint);
  process.stdout.write(lines.map((line) => `${line}\n`).join(""));
  if (lines.length === 0 || others.some(({ result }) => result !== "unchanged"))
    process.stdout.write(formatPlan(others, paint));
  if (plan && !asManifests) printNextRuns(plan.changes);
  if (plan?.dataWarning) printNote(`warning: ${plan.dataWarning}`);
}

/** Prints what an apply is about to change in a compose project. */
export function printChanges(plan: Plan): void {
  const lines = formatSummary(differencesOf(plan));
  for (const line of lines.length > 0 ? lines : [`project ${plan.version.name} unchanged`]) printLine(line);
  printNextRuns(plan.changes.filter(({ result }) => result !== "unchanged"));
  if (plan.dataWarning) printNote(`warning: ${plan.dataWarning}`);
}

export function printNextRuns(changes: readonly ObjectChange[]): void {
  for (const line of formatSummary(describeNextRuns(changes, Date.now()))) printLine(line);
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
