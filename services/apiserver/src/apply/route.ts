import { APPLY_PATH, type AppliedObject, statusOf } from "@trireme/api";
import type { InFlightLimits } from "@trireme/overload";
import { objectRefOf } from "../audit/request-audit.ts";
import { type Exchange, sendJson } from "../http/exchange.ts";
import { writeOptions } from "../http/options.ts";
import { type Route, anyUser, post } from "../http/routes.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { isTrue } from "../request/query.ts";
import type { Caller } from "../request/request.ts";
import { flowOf } from "../request/user.ts";
import { MAX_MANIFEST_BYTES, readManifest } from "./manifest.ts";
import { type ManifestCall, ManifestError, type ObjectChange, planManifest } from "./plan.ts";

/** Applies a manifest for the command line and the web interface. Each object is authorized and audited by itself. */
export function applyRoute(pipeline: RequestPipeline, limits: InFlightLimits): Route {
  const route = post(APPLY_PATH, anyUser, async (exchange) => {
    const { query, response } = exchange;
    const { dryRun, fieldManager } = writeOptions(query, "PatchOptions", "apply");
    const options = { fieldManager, force: isTrue(query, "force"), namespace: query.get("namespace") ?? undefined };
    const objects = await readManifest(await exchange.body(), exchange.caller.user);
    const items = objects.map((): AppliedObject => ({}));
    const report = (changes: readonly ObjectChange[]): void => {
      for (const { index, target: _, ...item } of changes) items[index] = item;
    };
    const held = [limits.admit(flowOfCall(exchange), "mutating")];
    const buffer = (bytes: number): void => void held.push(limits.admit(flowOfCall(exchange), "bufferedBytes", bytes));
    const call: ManifestCall = {
      caller: audited(exchange),
      buffer,
      throwIfCancelled: () => exchange.signal.throwIfAborted(),
    };
    const release = (): void => held.forEach((one) => one());
    try {
      const plan = await planManifest(pipeline, call, objects, options);
      report(dryRun ? plan.changes : await plan.write());
    } catch (thrown) {
      if (!(thrown instanceof ManifestError)) throw thrown;
      report(thrown.written);
      for (const { index, error } of thrown.errors) items[index] = { error: statusOf(error) };
    } finally {
      if (exchange.signal.aborted) release();
      else exchange.signal.addEventListener("abort", release, { once: true });
    }
    sendJson(response, 200, { items });
  });
  return { ...route, maxBodyBytes: MAX_MANIFEST_BYTES };
}

const flowOfCall = ({ caller }: Exchange) => flowOf(caller.actor ?? caller.user);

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
