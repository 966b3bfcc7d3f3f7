import {
  HEALTHREPORTS,
  type HealthReport,
  PODS,
  PROJECTS,
  type Pod,
  type Project,
  REPLICASETS,
  type ReplicaSet,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { isStopped } from "@trireme/contracts";
import { isSecondServer, sentenceOf, verdictOf } from "@trireme/health";
import { type Plan, changesNothing, isAsReleased, resumePatch } from "@trireme/release";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { plainLine } from "../../shared/colour.ts";
import { retrying } from "../../kubectl/manifests/apply.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";

/** Returns the Project if a release of the plan would do nothing. Its status then describes this request as well. */
export async function unchangedProject(client: ApiClient, plan: Plan): Promise<Project | undefined> {
  if (!changesNothing(plan)) return undefined;
  const { name } = plan.version;
  const [project, pods, replicaSets] = await retrying(() =>
    Promise.all([
      ignoreNotFound(client.resource<Project>(PROJECTS, name).get(name)),
      client.resource<Pod>(PODS, name).list(),
      client.resource<ReplicaSet>(REPLICASETS, name).list(),
    ]),
  );
  const dependents = { pods: pods.items, replicaSets: replicaSets.items };
  return project && isAsReleased(plan, project, dependents) ? project : undefined;
}

/**
 * After a plan that has changed nothing, warns if the project is down, for example because ready pods serve errors, or
 * if a second server runs on the data of its database.
 */
export async function outageWarnings(client: ApiClient, { changes, version: { name } }: Plan): Promise<string[]> {
  // After a change or a start, the report is still about the earlier state.
  if (changes.some(({ before, object, result }) => result !== "unchanged" || resumePatch(before!, object))) return [];
  const list = await ignoreForbidden(ignoreNotFound(client.resource<HealthReport>(HEALTHREPORTS, name).list()));
  const { state, problems } = verdictOf(list?.items ?? []);
  return problems
    .filter((one, index) => isSecondServer(one) || (state === "Down" && index === 0))
    .map((one) => plainLine(`warning: ${sentenceOf(one, Date.now())}; see \`tri why ${name}\``));
}

/** Whether a plan starts a stopped service. Its release has no earlier response with which to compare the site. */
export function resumes({ changes }: Plan): boolean {
  return changes.some(({ before }) => before !== undefined && isStopped(before));
}
