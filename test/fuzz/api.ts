/** Sends dry runs through the apiserver's pipeline: decoding, defaults, admission, validation and rendering. */
import { type KubeObject, PODS, resourceForKind, tableFor } from "@trireme/api";
import { encode } from "../../services/apiserver/src/http/encoding.ts";
import { type Target, type Written, versionsOf } from "../../services/apiserver/src/request/request.ts";
import { ADMIN, startPipeline } from "../../services/apiserver/testing/fixture.ts";
import { unlessRejected } from "./target.ts";

export const { pipeline } = await startPipeline();

export function targetOf(body: unknown): Target {
  const { apiVersion, kind } = (body ?? {}) as KubeObject;
  const named = typeof apiVersion === "string" && typeof kind === "string" && resourceForKind(apiVersion, kind);
  const resource = named && named.verbs.includes("create") ? named : PODS;
  return { ...versionsOf(resource), namespace: resource.namespaced ? "default" : undefined };
}

/** An object that cannot be rendered would fail each list that contains it. */
export function render({ resource }: Target, { object }: Written): void {
  if (resource.verbs.includes("list")) tableFor(resource, [object], { now: 0 });
  for (const encoding of ["json", "yaml", "protobuf"] as const) encode(object, encoding);
}

export function create(parse: () => unknown): Promise<void> {
  return unlessRejected(async () => {
    const body = parse();
    const target = targetOf(body);
    render(target, await pipeline.create(ADMIN, target, body, { dryRun: true }));
  });
}
