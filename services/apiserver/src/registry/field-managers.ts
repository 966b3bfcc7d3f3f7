import { ANNOTATIONS_BYTES, type KubeObject } from "@trireme/api";
import { MAX_MANAGER_LENGTH, serverSideApply, trackScale, trackUpdate, withEmptyFields } from "@trireme/api-machinery";
import { TriremeError, hasCode, parseJson } from "@trireme/base";
import type { Caller, PatchOptions, Target, WriteOptions } from "../request/request.ts";
import { strategyFor } from "./kinds/strategies.ts";
import { rfc3339 } from "./metadata.ts";
import { withScope } from "./preparation.ts";
import { type WriteContext, readBody } from "./write-context.ts";

/** The annotation in which `kubectl apply` without `--server-side` stores its configuration. */
export const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

/** Returns the field manager: the requested one, else the first word of the User-Agent. */
function managerOf(caller: Caller, options: WriteOptions): string {
  const given = options.fieldManager ?? "";
  const fromAgent = (caller.userAgent ?? "").split(/[/\s]/)[0] ?? "";
  return (given || fromAgent || "unknown").slice(0, MAX_MANAGER_LENGTH);
}

/** Throws Invalid unless an apply names its field manager. */
export function mustNameManager({ fieldManager }: WriteOptions): void {
  if (fieldManager) return;
  const problem = "fieldManager: Required value: is required for apply patch";
  throw new TriremeError("Invalid", `PatchOptions.meta.k8s.io "" is invalid: ${problem}`);
}

/**
 * Returns `next` with the managedFields of a create, update or patch. They are computed from `sent`, the defaulted
 * object of the request, so the writer does not own what admission and allocation have added.
 */
export function tracked(
  { at: { resource }, caller, subresource, nowMs }: WriteContext,
  options: WriteOptions,
  live: KubeObject | undefined,
  sent: KubeObject,
  next: KubeObject,
): KubeObject {
  if (live === undefined && strategyFor(resource).isWrittenOften && caller.user.name.startsWith("system:")) return next;
  const updated = withEmptyFields(resource, live === undefined ? sent : withScope(resource, sent, live, subresource));
  const request = { resource, live, updated, subresource, manager: managerOf(caller, options), now: rfc3339(nowMs) };
  const { scale } = options;
  const { managedFields } = (scale && live ? trackScale({ ...request, ...scale, live }) : trackUpdate(request))
    .metadata;
  const { managedFields: _, ...metadata } = next.metadata;
  return { ...next, metadata: managedFields === undefined ? metadata : { ...metadata, managedFields } };
}

/**
 * Merges an applied configuration into the live object. The manager `kubectl` takes over the fields of the last
 * client-side apply, and keeps that annotation up to date so that users can switch back.
 */
export async function applyTo(
  write: WriteContext,
  target: Target,
  options: PatchOptions,
  live: KubeObject | undefined,
  applied: KubeObject,
): Promise<KubeObject> {
  const { subresource, nowMs } = write;
  const { fieldManager: manager = "", force = false } = options;
  const request = { resource: target.resource, live, applied, manager, force, subresource, now: rfc3339(nowMs) };
  if (manager !== "kubectl") return serverSideApply(request);
  const lastApplied = force ? undefined : await lastAppliedOf(write, target, live);
  const merged = serverSideApply({ ...request, lastApplied });
  return merged.metadata.annotations?.[LAST_APPLIED] ? withLastApplied(merged, options.body as KubeObject) : merged;
}

/** Returns the configuration of the last client-side apply, or undefined if it is missing or malformed. */
async function lastAppliedOf(
  write: WriteContext,
  target: Target,
  live: KubeObject | undefined,
): Promise<KubeObject | undefined> {
  const text = live?.metadata.annotations?.[LAST_APPLIED];
  try {
    return text ? (await readBody(write, target, parseJson(text), {})).object : undefined;
  } catch (thrown) {
    if (thrown instanceof SyntaxError || hasCode(thrown, "BadRequest")) return undefined;
    throw thrown;
  }
}

/** Stores `body` in the annotation, or removes the annotation if it does not fit. */
function withLastApplied(object: KubeObject, body: Partial<KubeObject>): KubeObject {
  const { [LAST_APPLIED]: _sent, ...sent } = body.metadata?.annotations ?? {};
  const metadata = { ...body.metadata, annotations: body.metadata?.annotations && sent };
  const { [LAST_APPLIED]: _stored, ...others } = object.metadata.annotations!;
  const all = { ...others, [LAST_APPLIED]: `${JSON.stringify({ ...body, metadata })}\n` };
  const fits = Buffer.byteLength(Object.entries(all).flat().join("")) <= ANNOTATIONS_BYTES;
  return { ...object, metadata: { ...object.metadata, annotations: fits ? all : others } };
}
