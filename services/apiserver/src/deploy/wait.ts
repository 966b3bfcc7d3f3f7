import { type KubeObject, PROJECTS, type Project, shorten, valueAt } from "@trireme/api";
import { TriremeError, isRecord } from "@trireme/base";
import { type Outcome, releaseOutcome } from "@trireme/release";
import type { NamedTarget } from "../request/request.ts";
import { type DeployCall, type DeployParts, followObject } from "./follow.ts";
import { progressOf } from "./projects.ts";
import { WORKLOADS, followWorkload } from "./workloads.ts";

/**
 * Waits for a condition of an object, or for its rollout if `condition` is empty. Throws NotFound once the object is
 * missing, and BadRequest for a kind without a rollout.
 */
export async function wait(
  parts: DeployParts,
  call: DeployCall,
  target: NamedTarget,
  condition: string,
  timeoutMs: number,
): Promise<Outcome> {
  const { resource, name } = target;
  const { kind } = resource;
  if (condition === "" && resource !== PROJECTS && !WORKLOADS.includes(resource))
    throw new TriremeError("BadRequest", `a ${kind} has no rollout`, { fix: "name a condition" });
  const { uid } = (await parts.pipeline.get(call.caller, target)).object.metadata;
  const existing = (object: KubeObject | undefined): KubeObject => {
    if (object !== undefined && object.metadata.uid === uid) return object;
    const details = { group: resource.group, kind: resource.resource, name };
    throw new TriremeError("NotFound", `${kind} "${name}" was deleted`, { details });
  };
  if (condition === "" && resource !== PROJECTS) return followWorkload(parts, call, target, timeoutMs, existing);
  const deadline = parts.clock.monotonic() + timeoutMs;
  return followObject(parts, call, target, (live): Outcome | undefined => {
    const object = existing(live);
    const { progress, outcome } =
      condition === "" ? releaseState(object as Project) : conditionState(object, condition);
    call.report(progress);
    if (outcome !== undefined || parts.clock.monotonic() < deadline) return outcome;
    const message = progress.message || "its release has not ended";
    const problem = { id: "not-ready", kind, name, message: `${kind} ${name} is not ready: ${message}` };
    return { type: "Failed", message: "the wait has timed out", problems: [problem] };
  });
}

const releaseState = (project: Project) => ({ progress: progressOf(project), outcome: releaseOutcome(project) });

/** The status of a custom resource may have any form. */
function conditionState(object: KubeObject, type: string) {
  const conditions = [valueAt(object, ["status", "conditions"])].flat().filter(isRecord);
  const { status = "missing", message, observedGeneration } = conditions.find((one) => one["type"] === type) ?? {};
  const observed = observedGeneration ?? valueAt(object, ["status", "observedGeneration"]);
  const isStale = typeof observed === "number" && observed < (object.metadata.generation ?? 0);
  const state = isStale
    ? ["from an earlier generation"]
    : [status, message].filter((one) => typeof one === "string" && one);
  const text = shorten(`the condition ${type} is ${state.join(": ")}`, 1000);
  const outcome: Outcome | undefined =
    status === "True" && !isStale ? { type: "Succeeded", message: text, problems: [] } : undefined;
  return { progress: { message: text, workloads: [] }, outcome };
}
