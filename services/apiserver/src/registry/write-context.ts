import { randomUUID } from "node:crypto";
import {
  type Decoded,
  type FieldError,
  type FieldValidation,
  type KubeObject,
  type Resource,
  decodeStrict,
  Problems,
  invalidObject,
  servedForm,
} from "@trireme/api";
import { type Clock, errorFrom, hasCode } from "@trireme/base";
import { TimeSlice } from "@trireme/overload";
import { UNDO_MANAGER } from "@trireme/contracts";
import type { Caller, Target, WriteOptions } from "../request/request.ts";
import { isComponent, flowOf } from "../request/user.ts";
import { UNRECORDED } from "../storage/authors.ts";
import type { Conversions } from "../storage/conversions.ts";
import { resourceId } from "../storage/keys.ts";
import type { AdmissionRequest, ClusterReads } from "./admission.ts";
import { ExternalCalls } from "./external-calls.ts";
import { adoptPath } from "./metadata.ts";
import type { Location, WriteGuard } from "./object-store.ts";

/** Per-request state of a write. `admissionWarnings` holds the warnings from the latest attempt. */
export interface WriteContext {
  readonly caller: Caller;
  readonly at: Location;
  readonly subresource?: string | undefined;
  admissionWarnings: readonly string[];
  readonly dryRun: boolean;
  readonly isUndo: boolean;
  readonly calls: ExternalCalls;
  /** UID and creation time for a new object. Chosen once, so that they are stable across retries. */
  readonly newUid: string;
  readonly nowMs: number;
  readonly slice: TimeSlice;
}

export function contextOf(
  { clock, conversions }: { readonly clock: Clock; readonly conversions: Conversions },
  caller: Caller,
  at: Location,
  { dryRun, fieldManager }: Pick<WriteOptions, "dryRun" | "fieldManager">,
  subresource?: string,
): WriteContext {
  const slice = new TimeSlice(clock, flowOf(caller.user));
  return {
    caller,
    at,
    subresource,
    admissionWarnings: [],
    dryRun: dryRun === true,
    isUndo: fieldManager === UNDO_MANAGER,
    calls: new ExternalCalls(clock, conversions, slice),
    newUid: randomUUID(),
    nowMs: clock.now(),
    slice,
  };
}

/** Returns the guard of a write. Routine writes have no author, which saves every server a watch event. */
export function guardOf({ caller, at, subresource, dryRun, nowMs, calls }: WriteContext): WriteGuard {
  const bySystem = isComponent(caller.actor ?? caller.user);
  // The status of a volume also changes its node, which the history records.
  const isOnlyStatus = subresource === "status" && at.resource.kind !== "PersistentVolume";
  const isReport = (bySystem && isOnlyStatus) || caller.user.member !== undefined;
  const isRoutine = isReport || UNRECORDED.has(resourceId(at.resource));
  const author = isRoutine ? undefined : { user: caller.user.name, bySystem, time: nowMs, command: caller.command };
  const isStatus = subresource === "status" && flowOf(caller.actor ?? caller.user).level !== "others";
  const isOverdue = (): boolean => calls.isOverdue();
  return { fence: caller.fence, dryRun, author, bySystem, kind: isStatus ? "status" : undefined, isOverdue };
}

export function requestOf(
  { at, subresource, caller, dryRun, calls, newUid, isUndo }: WriteContext,
  object: KubeObject,
  old: KubeObject | undefined,
  cluster: ClusterReads,
): AdmissionRequest {
  return { resource: at.resource, subresource, user: caller.user, object, old, cluster, dryRun, calls, newUid, isUndo };
}

export const NAME_REQUIRED: FieldError = {
  field: "metadata.name",
  reason: "FieldValueRequired",
  message: "Required value: name or generateName is required",
};

export const VERSION_REQUIRED: FieldError = {
  field: "metadata.resourceVersion",
  reason: "FieldValueInvalid",
  message: "Invalid value: 0: must be specified for an update",
};

/** If set, `mode` overrides the request's `fieldValidation`. */
type BodyOptions = WriteOptions & { readonly mode?: FieldValidation | "Apply" };

/** Decodes a body and converts it to the storage version. */
export async function readBody(
  { calls, slice }: WriteContext,
  target: Target,
  body: unknown,
  options: BodyOptions,
): Promise<Decoded<KubeObject>> {
  const { resource, served = resource, namespace, name } = target;
  const { object, warnings } = decodeStrict(
    served,
    body,
    options.mode ?? options.fieldValidation ?? "Ignore",
    options.repeated,
  );
  const placed = adoptPath(served, object, namespace, name);
  await slice.pause();
  await calls.convert({ version: resource, objects: [placed] });
  return { object: served.conversion?.toStored(placed) ?? placed, warnings };
}

/** Like {@link readBody}, for a patched object. Reports decoding errors as an invalid patch, as in Kubernetes. */
export async function readPatched(
  write: WriteContext,
  target: Target,
  patched: unknown,
  options: WriteOptions,
): Promise<Decoded<KubeObject>> {
  try {
    return await readBody(write, target, patched, options);
  } catch (thrown) {
    if (!hasCode(thrown, "BadRequest")) throw thrown;
    const problems = new Problems();
    problems.invalid("patch", patched, errorFrom(thrown).message);
    throw invalidObject({ group: "", kind: "" }, "", problems.list);
  }
}

/** Returns a stored object in `version`. */
export async function readStored(
  { calls, slice }: WriteContext,
  version: Resource,
  object: KubeObject,
): Promise<KubeObject> {
  await calls.convert({ version, objects: [object] });
  const live = servedForm(version, object);
  await slice.pause();
  return live;
}

export function locate(target: Target, name: string): Location {
  const { resource } = target;
  return { resource, namespace: resource.namespaced ? target.namespace : undefined, name };
}

export function mustBeValid(resource: Resource, object: KubeObject, errors: readonly FieldError[]): void {
  if (errors.length > 0) throw invalidObject(resource, object.metadata.name!, errors);
}
