/** Requests with a manifest. No controller decides their outcome: the first call that sees it records it. */
import {
  type Deployment,
  type Job,
  type KubeObject,
  NAMESPACES,
  PROJECTS,
  canonicalTemplate,
  groupResource,
  valueAt,
} from "@trireme/api";
import { TriremeError, assert, ignoring } from "@trireme/base";
import { MANIFEST_MANAGER } from "@trireme/contracts";
import { type Outcome, abridged, isRolledOut } from "@trireme/release";
import { readManifest } from "../apply/manifest.ts";
import { type ManifestCall, type ObjectChange, planManifest } from "../apply/plan.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import type { DeployCall, DeployParts } from "./follow.ts";
import { superseded } from "./projects.ts";
import { Records, type RequestRecord, type State, type WrittenWorkload, isExpired } from "./records.ts";
import { type Execution, type Request, hashOf } from "./request.ts";
import { WORKLOADS, followWorkloads } from "./workloads.ts";

/** So many fit into the annotation of a record, however long their names are. */
const MAX_WORKLOADS = 500;

export const recordsOf = ({ pipeline }: DeployParts, call: DeployCall, request: Request): Records =>
  new Records(apiAs(pipeline, { ...call.caller, isRecorder: true }, call.turn), request);

/**
 * Validates a manifest, records the request, and writes the objects. `interrupted` is the record of an earlier call that
 * has not written all of them. Throws Fenced, Conflict or AlreadyExists if another call executes the same request.
 */
export async function startManifest(
  parts: DeployParts,
  call: DeployCall & Pick<ManifestCall, "buffer">,
  request: Request,
  manifest: string,
  interrupted: RequestRecord | undefined,
): Promise<Execution> {
  const { pipeline, clock } = parts;
  const { digest, namespace, timeoutMs } = request;
  const records = recordsOf(parts, call, request);
  // The earlier call may still be running. It is fenced before the objects are read.
  let record = interrupted && (await records.update(interrupted, interrupted.state));
  const { permissions: _permissions, ...caller } = call.caller;
  const writer = {
    // Each write has the fence of the record at that time.
    get caller() {
      return { ...caller, fence: records.fence(record) };
    },
    buffer: call.buffer,
    throwIfCancelled: () => call.signal.throwIfAborted(),
  };
  const options = { namespace, fieldManager: MANIFEST_MANAGER, force: true };
  const objects = await readManifest(Buffer.from(manifest), caller.user);
  if (objects.filter(isRolledOut).length > MAX_WORKLOADS) {
    const message = `the manifest has more than ${MAX_WORKLOADS} workloads`;
    throw new TriremeError("RequestEntityTooLarge", message, { fix: "deploy it in parts" });
  }
  const plan = await planManifest(pipeline, writer, objects, options);
  const planned = {
    changes: record ? [] : plan.changes.filter(({ result }) => result !== "unchanged").map(describeChange),
    warnings: plan.changes.flatMap((one) => warningsOf(one).map((text) => `${nameOf(one)}: ${text}`)),
    follow: () => followManifest(parts, call, records, record!),
  };
  if (request.dryRun) return planned;
  if (record === undefined) {
    // The record needs its namespace.
    const own = plan.changes.find(({ target }) => target.resource === NAMESPACES && target.name === namespace);
    if (own?.result === "created") await (await planManifest(pipeline, writer, [objects[own.index]!], options)).write();
    const before = plan.changes.map(stampBefore);
    record = await records.create({ step: "writing", before, digest, startedAt: clock.now(), timeoutMs });
  }
  const outcome = interrupted && obstacleTo(record.state, plan.changes, clock.now());
  if (outcome !== undefined) record = await records.update(record, { step: "ended", outcome });
  else {
    const workloads = (await plan.write()).filter(isWorkload).map((one) => writtenWorkload(one, objects[one.index]!));
    record = await records.update(record, { step: "rolling out", workloads });
  }
  return planned;
}

/** Returns the outcome of an interrupted request whose remaining objects must not be written. */
function obstacleTo(state: State, changes: readonly ObjectChange[], now: number): Outcome | undefined {
  const before = state.step === "writing" ? state.before : [];
  const remaining = changes.filter(({ result }) => result !== "unchanged");
  const changed = remaining.find((one) => stampBefore(one) !== before[one.index]);
  if (changed !== undefined)
    return superseded(`the request was interrupted, and ${nameOf(changed)} has been changed since`);
  if (remaining.length === 0 || !isExpired(state, now)) return undefined;
  const message = `the request was interrupted and has timed out: ${nameOf(remaining[0]!)} was not applied`;
  return { type: "Failed", message, problems: [] };
}

/** Reports the rollout of a request whose objects are written, and returns the outcome that is recorded first. */
export async function followManifest(
  parts: DeployParts,
  call: DeployCall,
  records: Records,
  record: RequestRecord,
): Promise<Outcome> {
  const { state } = record;
  if (state.step === "ended") return state.outcome;
  assert(state.step === "rolling out", "a request is followed only after its writes");
  const { workloads, startedAt, timeoutMs } = state;
  const check = ({ kind, name, hasReplicas, stamp }: WrittenWorkload, live: KubeObject | undefined) => {
    if (live !== undefined && rolloutStamp(live, hasReplicas) === stamp) return undefined;
    return superseded(
      `${kind} ${name} was ${live ? "changed" : "deleted"} before the outcome of this request was recorded`,
    );
  };
  const elapsedMs = parts.clock.now() - startedAt;
  const outcome = await followWorkloads(parts, call, { workloads, elapsedMs, timeoutMs, check });
  const ended = records.update(record, { step: "ended", outcome: abridged(outcome) });
  if (await ignoring(["Conflict", "NotFound"], ended)) return outcome;
  const first = (await ignoring("NotFound", records.read()))?.state;
  return first?.step === "ended" ? first.outcome : outcome;
}

const warningsOf = ({ target, warnings }: ObjectChange): readonly string[] =>
  target.resource === PROJECTS ? [...warnings, "its release is not followed; use Wait"] : warnings;

const isWorkload = ({ target }: ObjectChange): boolean => WORKLOADS.includes(target.resource);

function writtenWorkload({ target, after }: ObjectChange, manifest: KubeObject): WrittenWorkload {
  const hasReplicas = typeof valueAt(manifest, ["spec", "replicas"]) === "number";
  const stamp = after === undefined ? "" : rolloutStamp(after, hasReplicas);
  return { kind: target.resource.kind, namespace: target.namespace!, name: target.name, hasReplicas, stamp };
}

/** Identifies a workload, and the fields on which its verdict depends. */
function rolloutStamp(workload: KubeObject, hasReplicas: boolean): string {
  const { template, replicas, paused = false, suspend = false } = (workload as Deployment & Job).spec;
  const scale = hasReplicas ? replicas : replicas === 0;
  return shortHash([workload.metadata.uid, canonicalTemplate(template), scale, paused, suspend]);
}

/** Differs after each change of an object, also after one that has been reverted. A generation ignores the status. */
function stampBefore({ before }: ObjectChange): string {
  const { uid, generation, resourceVersion, labels, annotations } = before?.metadata ?? {};
  return shortHash([uid, generation ?? resourceVersion, labels, annotations]);
}

const shortHash = (value: unknown): string => hashOf(value).slice(0, 12);

function nameOf({ target: { resource, name } }: ObjectChange): string {
  return `${groupResource({ group: resource.group, resource: resource.singular })}/${name}`;
}

function describeChange(change: ObjectChange): string {
  const { namespace = "default" } = change.target;
  return `${nameOf(change)} ${change.result}${namespace === "default" ? "" : ` (${namespace})`}`;
}
