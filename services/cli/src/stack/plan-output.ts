import { isTerminal, painter } from "../colour.ts";
import type { Change } from "../manifests/apply.ts";
import { formatPlan } from "../manifests/diff.ts";
import type { PublishedUrls } from "../manifests/urls.ts";
import { printLine } from "../objects/output.ts";
import type { Target } from "../objects/resolve.ts";
import { hasRollouts } from "../objects/rollout.ts";
import { COMPOSE_MANAGER } from "./prune.ts";
import { formatSummary, summarize } from "./summary.ts";

/** Whether a change belongs to a compose project. Only projects delete objects. */
export function isProjectChange({ manifest, result }: Change): boolean {
  return manifest.fieldManager === COMPOSE_MANAGER || result === "deleted";
}

/** Prints the changes to a compose project in its own terms, and others as differences of manifests. */
export function printPlan(changes: readonly Change[], asManifests = false): void {
  const paint = painter(process.stdout);
  const own = asManifests ? [] : changes.filter(isProjectChange);
  const others = changes.filter((one) => !own.includes(one));
  const lines = formatSummary(summarize(own), paint);
  process.stdout.write(lines.map((line) => `${line}\n`).join(""));
  if (lines.length === 0 || others.some(({ result }) => result !== "unchanged"))
    process.stdout.write(formatPlan(others, paint));
}

/** Prints what an apply is about to change in a compose project. */
export function printChanges(project: string, changes: readonly Change[]): void {
  const lines = formatSummary(summarize(changes.filter(isProjectChange)));
  for (const line of lines.length > 0 ? lines : [`application ${project} unchanged`]) printLine(line);
}

/** Prints one line for each URL. On a terminal, several URLs are followed by their services. */
export function printUrls(lines: readonly string[], live: readonly Target[], urlsOf: PublishedUrls["of"]): void {
  const workloads = isTerminal(process.stdout) && lines.length > 1 ? live.filter(hasRollouts) : [];
  for (const line of lines) {
    const owners = workloads.filter(({ object }) => urlsOf(object).includes(line.split(" ")[0]!));
    printLine([line, ...owners.map(({ object }) => painter(process.stdout)("dim", object.metadata.name))].join("  "));
  }
}
