import { ignoring } from "@trireme/base";
import type { ApplyRequest, ApplyResult } from "@trireme/proto/trireme/api/v1/manifest";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { sameObject } from "../registry/equality.ts";
import { versionsOf } from "../request/request.ts";
import { type ManifestObject, readManifest } from "./manifest.ts";
import { encodeServed, errorStatusOf } from "./rendering.ts";
import type { CallContext } from "./call-handler.ts";

const DEFAULT_MANAGER = "trireme";

/** Applies the objects of a manifest in order, until the call is cancelled. */
export async function applyManifest(
  pipeline: RequestPipeline,
  context: CallContext,
  request: ApplyRequest,
): Promise<ApplyResult[]> {
  const results: ApplyResult[] = [];
  for (const object of await readManifest(
    request.manifest.toString(),
    request.namespace || "default",
    context.caller.user,
    pipeline.catalog,
  )) {
    context.throwIfCancelled();
    results.push(await applyOne(pipeline, context, object, request));
  }
  return results;
}

async function applyOne(
  pipeline: RequestPipeline,
  { caller }: CallContext,
  manifest: ManifestObject,
  { fieldManager, force, dryRun, readable }: ApplyRequest,
): Promise<ApplyResult> {
  const { name, body } = manifest;
  const resource = await manifest.resource();
  const namespace = resource.namespaced ? manifest.namespace : undefined;
  const { group, version, resource: plural } = resource;
  const object = { resource: { group, version, resource: plural }, namespace: namespace ?? "", name };
  const options = { type: "apply", fieldManager: fieldManager || DEFAULT_MANAGER, force, dryRun } as const;
  try {
    const of = { ...versionsOf(resource), namespace, name };
    const before = await ignoring("NotFound", pipeline.get(caller, of));
    const written = await pipeline.patch(caller, of, { ...options, body });
    // A dry run keeps the resourceVersion of a changed object.
    const isSame = before !== undefined && sameObject(before.object, written.object);
    const outcome = written.created ? "created" : isSame ? "unchanged" : "configured";
    const { json, object: applied } = encodeServed(of, written.object, readable);
    return { object, outcome, json, applied, error: undefined, warnings: [...written.warnings] };
  } catch (thrown) {
    const error = errorStatusOf(thrown);
    return { object, outcome: "failed", json: Buffer.alloc(0), applied: undefined, error, warnings: [] };
  }
}
