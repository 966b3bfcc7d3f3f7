/** The Project records the requests, and its controller decides their outcomes. */
import { randomUUID } from "node:crypto";
import { PROJECTS, type Project, type Resource } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import type { Progress } from "@trireme/proto/trireme/api/v1/deploy";
import { type Outcome, maxSilenceMs, releaseOutcome, releaseProgress } from "@trireme/release";
import { type ReleasePlan, planRequest } from "../compose/plan.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import { requestsOf, specRequestId } from "../registry/kinds/projects.ts";
import type { Fence } from "../request/request.ts";
import { keyOfObject } from "../storage/keys.ts";
import { type DeployCall, type DeployParts, followObject } from "./follow.ts";
import { type ManifestWriter, planManifestRelease } from "./manifest-plan.ts";
import type { Request, Source } from "./request.ts";

type Writer = Omit<ManifestWriter, "fence">;

/** Returns the Project, and the digest of its release with the request's ID, if they exist. Throws Forbidden. */
export async function findRelease({ pipeline }: DeployParts, call: DeployCall, { key, namespace }: Request) {
  const projects = apiAs(pipeline, call.caller).resource<Project>(PROJECTS, namespace);
  const project = await ignoring("NotFound", projects.get(namespace));
  return { project, digest: requestsOf(project).find((one) => one.key === key)?.digest };
}

/**
 * Plans and submits a release. Returns undefined if the running release must end first. Throws AlreadyExists, Conflict or
 * Fenced if another call has written the Project meanwhile.
 */
export async function startRelease(parts: DeployParts, call: Writer, request: Request, source: Source) {
  const { dryRun, timeoutMs } = request;
  const plan = await planOf(parts, call, request, source);
  if (plan.mustWait) return undefined;
  if (!dryRun) await plan.submit({ requestID: specRequestId(request, randomUUID()), timeoutSeconds: timeoutMs / 1000 });
  return { changes: plan.changes, warnings: plan.warnings };
}

function planOf(parts: DeployParts, call: Writer, request: Request, source: Source): Promise<ReleasePlan> {
  const { namespace, dryRun } = request;
  if (source.$case === "manifest")
    return planManifestRelease(parts, { ...call, fence: () => fenceOf(parts, call, request) }, request, source.value);
  const report = (message: string): void => call.report({ message, workloads: [] });
  const content = source.$case === "compose" ? { compose: source.value } : source.value;
  return planRequest(parts, call, { ...content, namespace, dryRun, report });
}

/** Returns a fence that holds until the next write of the Project. */
async function fenceOf(parts: DeployParts, call: DeployCall, request: Request): Promise<Fence> {
  const { project, digest } = await findRelease(parts, call, request);
  if (digest !== undefined) throw new TriremeError("AlreadyExists", "another call has executed this request");
  const key = keyOfObject(PROJECTS as Resource, request.namespace, request.namespace);
  return { election: `tri-deploy-${request.key}`, key, revision: Number(project?.metadata.resourceVersion ?? 0) };
}

/** Waits until the release of `running` has ended or is replaced. Throws Conflict at `deadline`, a monotonic time. */
export async function awaitRelease(parts: DeployParts, call: DeployCall, running: Project, deadline: number) {
  const { name, generation } = running.metadata;
  const target = { resource: PROJECTS as Resource, namespace: name, name };
  call.report({ message: `waiting for another release of ${name}`, workloads: [] });
  await followObject(parts, call, target, (project: Project | undefined) => {
    if (parts.clock.monotonic() > deadline) {
      const fix = "send the request again, or raise its timeout";
      throw new TriremeError("Conflict", `timed out waiting for another release of ${name}`, { fix });
    }
    return project === undefined || project.metadata.generation !== generation || releaseOutcome(project);
  });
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

const superseded = (message: string): Outcome => ({ type: "Superseded", message, problems: [] });

/** Describes the release of the present spec. */
export function progressOf(project: Project): Progress {
  if (releaseProgress(project, project) === "pending") return { message: "waiting for the controller", workloads: [] };
  const { message = "", services = [] } = project.status ?? {};
  return { message, workloads: services.map((one) => ({ ...one, namespace: project.metadata.name })) };
}
