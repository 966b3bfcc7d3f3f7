/** Requests with a compose file. The Project records them, and its controller decides their outcomes. */
import { randomUUID } from "node:crypto";
import { PROJECTS, type Project, type Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Compose, Progress } from "@trireme/proto/trireme/api/v1/deploy";
import { type Outcome, maxSilenceMs, releaseOutcome, releaseProgress } from "@trireme/release";
import { planCompose } from "../compose/plan.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import { requestsOf, specRequestId } from "../registry/kinds/projects.ts";
import { type DeployCall, type DeployParts, followObject } from "./follow.ts";
import type { Execution, Request } from "./request.ts";

/** Returns the digest of the release with the request's ID, if there is one. Throws NotFound or Forbidden. */
export async function findRelease({ pipeline }: DeployParts, call: DeployCall, { key, namespace }: Request) {
  const project = await apiAs(pipeline, call.caller).resource<Project>(PROJECTS, namespace).get(namespace);
  return requestsOf(project).find((one) => one.key === key)?.digest;
}

/** Plans and submits a release. Throws AlreadyExists if another call has submitted the request meanwhile. */
export async function startRelease(
  parts: DeployParts,
  call: DeployCall,
  request: Request,
  compose: Compose,
): Promise<Execution> {
  const { namespace, dryRun, timeoutMs } = request;
  const report = (message: string): void => call.report({ message, workloads: [] });
  const plan = await planCompose(parts, call, { namespace, compose, dryRun, report });
  if (!dryRun) await plan.submit({ requestID: specRequestId(request, randomUUID()), timeoutSeconds: timeoutMs / 1000 });
  return { changes: plan.changes, warnings: plan.warnings, follow: () => followRelease(parts, call, request) };
}

/** Reports the release of a recorded request until it has ended. Throws Timeout if the controller does not act. */
export function followRelease(parts: DeployParts, call: DeployCall, { key, namespace }: Request): Promise<Outcome> {
  const { clock } = parts;
  const target = { resource: PROJECTS as Resource, namespace, name: namespace };
  let seen: { project?: Project; at: number } = { at: 0 };
  return followObject(parts, call, target, (project: Project | undefined) => {
    const request = requestsOf(project).find((one) => one.key === key);
    if (project === undefined || request === undefined) return superseded(`the project ${namespace} was deleted`);
    if (request.generation !== project.metadata.generation)
      return request.outcome ?? superseded("a later request has replaced this one, whose outcome was not recorded");
    call.report(progressOf(project));
    if (project !== seen.project) seen = { project, at: clock.monotonic() };
    if (clock.monotonic() - seen.at <= maxSilenceMs(project, project)) return releaseOutcome(project);
    const fix = "the request stays, and runs once a controller is up";
    throw new TriremeError("Timeout", `the controller reports no progress for ${namespace}`, { fix });
  });
}

export const superseded = (message: string): Outcome => ({ type: "Superseded", message, problems: [] });

/** Describes the release of the present spec. */
export function progressOf(project: Project): Progress {
  if (releaseProgress(project, project) === "pending") return { message: "waiting for the controller", workloads: [] };
  const { message = "", services = [] } = project.status ?? {};
  return { message, workloads: services.map((one) => ({ ...one, namespace: project.metadata.name })) };
}
