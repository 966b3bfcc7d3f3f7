import { APPLY_PATH, type AppliedObject, type KubeObject, MAX_MANIFEST_BYTES, statusOf } from "@trireme/api";
import type { InFlightLimits } from "@trireme/overload";
import { objectRefOf } from "../audit/request-audit.ts";
import { requireManifestType } from "../http/body.ts";
import { type Exchange, headerOf, sendJson } from "../http/exchange.ts";
import { writeOptions } from "../http/options.ts";
import { type Authorize, type Route, post } from "../http/routes.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { isTrue } from "../request/query.ts";
import type { Caller } from "../request/request.ts";
import { flowOf } from "../request/user.ts";
import { readManifest } from "./manifest.ts";
import { type ManifestCall, ManifestError, type ManifestOptions, type ObjectChange, planManifest } from "./plan.ts";

/** Applies a manifest for the command line and the web interface. Each object is authorized and audited by itself. */
export function applyRoute(pipeline: RequestPipeline, limits: InFlightLimits): Route {
  const authorize: Authorize = ({ caller }) => pipeline.access.authorizeAnyWrite(caller.user);
  return post(APPLY_PATH, authorize, async (exchange) => {
    const { caller, query, request, response, signal } = exchange;
    requireManifestType(headerOf(request, "content-type"));
    const { dryRun, fieldManager } = writeOptions(query, "PatchOptions", "apply");
    const force = isTrue(query, "force");
    const namespace = query.get("namespace") ?? undefined;
    const objects = await readManifest(await exchange.body(MAX_MANIFEST_BYTES), caller.user);
    const flow = flowOf(caller.actor ?? caller.user);
    const held = [limits.admit(flow, "mutating")];
    const buffer = (bytes: number): void => void held.push(limits.admit(flow, "bufferedBytes", bytes));
    const call = { caller: audited(exchange), buffer, throwIfCancelled: () => signal.throwIfAborted() };
    try {
      const items = await applyObjects(pipeline, call, objects, { fieldManager, force, namespace }, dryRun === true);
      sendJson(response, 200, { items });
    } finally {
      const release = (): void => held.forEach((one) => one());
      if (signal.aborted) release();
      else signal.addEventListener("abort", release, { once: true });
    }
  });
}

/** Applies objects, and returns the outcome of each instead of throwing {@link ManifestError}. */
export async function applyObjects(
  pipeline: RequestPipeline,
  call: ManifestCall,
  objects: readonly KubeObject[],
  options: ManifestOptions,
  dryRun: boolean,
): Promise<AppliedObject[]> {
  const items = objects.map((): AppliedObject => ({}));
  const report = (changes: readonly ObjectChange[]): void => {
    for (const { index, target: _, ...item } of changes) items[index] = item;
  };
  try {
    const plan = await planManifest(pipeline, call, objects, options);
    report(dryRun ? plan.changes : await plan.write());
  } catch (thrown) {
    if (!(thrown instanceof ManifestError)) throw thrown;
    report(thrown.written);
    for (const { index, error } of thrown.errors) items[index] = { error: statusOf(error) };
  }
  return items;
}

function audited({ caller, audit, path }: Exchange): Caller {
  return {
    ...caller,
    audit(verb, target, query) {
      const operation = audit.nested(query === undefined ? path : `${path}?${query.toString()}`, verb);
      operation.received(verb, objectRefOf(target));
      return operation;
    },
  };
}
