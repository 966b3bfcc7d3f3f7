import { type KubeObject, type Resource, trackUpdate } from "@trireme/api";
import type { Caller, WriteOptions } from "../request/request.ts";
import { rfc3339 } from "./metadata.ts";

/** Maximum length of a field manager name, as in Kubernetes. */
const MAX_MANAGER_LENGTH = 128;

/** Resources without managedFields: they change often, are never applied, and tracking would dominate their cost. */
const UNTRACKED = new Set(["leases", "events", "endpoints", "endpointslices"]);

/** Returns the field manager: the requested one, else the first word of the User-Agent. */
export function managerOf(caller: Caller, options: WriteOptions): string {
  const given = options.fieldManager ?? "";
  const fromAgent = (caller.userAgent ?? "").split(/[/\s]/)[0] ?? "";
  return (given || fromAgent || "unknown").slice(0, MAX_MANAGER_LENGTH);
}

/** Updates `managedFields` for a write. */
export function tracked(
  resource: Resource,
  live: KubeObject | undefined,
  updated: KubeObject,
  manager: string,
  nowMs: number,
  subresource?: string,
): KubeObject {
  if (resource.custom === undefined && UNTRACKED.has(resource.resource)) return updated;
  const request = { resource, live, updated, manager, now: rfc3339(nowMs) };
  return trackUpdate(subresource === undefined ? request : { ...request, subresource });
}
